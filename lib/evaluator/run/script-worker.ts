/** The thread of `ScriptThread`. */
import { flushCompileCache } from 'node:module';
import { parentPort, receiveMessageOnPort, workerData } from 'node:worker_threads';
import { messageOf } from '../../base/errors.ts';
import { KIB, MIB } from '../../base/limits.ts';
import { type Reply, type RespVersion, encodeReply, isErrorReply, sizeOfReply } from '../resp/reply.ts';
import { evaluate } from './evaluate.ts';
import { SplitAndRetry } from '../resp/split-and-retry.ts';
import { ScoreCache } from '../stored/score-cache.ts';
import type { Interpreter, Rows } from '../view/view.ts';
import { cpuMsOf } from './script-deadline.ts';
import type { Fetched, Miss, ScriptRequest, WorkerData, WorkerMessage } from './script-messages.ts';

const SMALL_REPLY_BYTES_MAX = 16 * KIB;
/** This is enough for the scores of the largest sorted set. */
const SCORE_CACHE_BYTES_MAX = 32 * MIB;

const port = parentPort!;
const { isAnswered, pausedAtCpuMs, stepsMax } = workerData as WorkerData;
const scoreCache = new ScoreCache(SCORE_CACHE_BYTES_MAX);

/** A map that tries to fetch an entry before it says that there is none. */
class FetchingMap<Value> extends Map<string, Value> {
  fetch = (_key: string): void => {};

  override get(key: string): Value | undefined {
    if (!this.has(key)) this.fetch(key);
    return super.get(key);
  }
}

void prepare();

async function prepare(): Promise<void> {
  const interpreter =
    stepsMax === undefined
      ? undefined
      : await (await import('../lua/interpreter.ts')).loadInterpreter(stepsMax);
  port.on('message', function onRequest(request: ScriptRequest): void {
    const message = answerTo(request, interpreter);
    send(message);
    if (!('crash' in message)) return;
    port.off('message', onRequest);
    void prepare();
  });
  // A node that is killed saves no compiled code, and the first script after its restart waits for this thread.
  flushCompileCache();
  send('ready');
}

function answerTo(
  { transactions, rows, bounds, waitsForRows }: ScriptRequest,
  interpreter: Interpreter | undefined,
): WorkerMessage {
  try {
    const evaluation = evaluate(
      transactions,
      { ...(waitsForRows ? fetching(rows) : rows), scoreCache },
      { interpreter, bounds },
    );
    const results = evaluation.results.map((replies, index) =>
      replies?.map((reply) => encodedIfLarge(reply, transactions[index]!.version)),
    );
    return { evaluation: { ...evaluation, results } };
  } catch (error) {
    return error instanceof SplitAndRetry ? { refusal: error.message } : { crash: messageOf(error) };
  }
}

/** The main thread would take long to receive and encode a reply of many items, but not to pass on one string. */
function encodedIfLarge(reply: Reply, version: RespVersion | undefined): Reply {
  if (version === undefined || isErrorReply(reply) || sizeOfReply(reply) <= SMALL_REPLY_BYTES_MAX) {
    return reply;
  }
  return { encoded: encodeReply(reply, version) };
}

function fetching(rows: ScriptRequest['rows']): Rows {
  const items = new FetchingMap(rows.items);
  const listings = new FetchingMap(rows.listings);
  const pages = new Map(rows.pages);
  let mayAsk = true;
  const ask = (miss: Miss): Fetched => {
    const fetched = mayAsk ? waitForAnswer(miss) : {};
    mayAsk = Object.keys(fetched).length > 0;
    return fetched;
  };
  items.fetch = (key) => ask({ key }).items?.forEach((item, each) => items.set(each, item));
  listings.fetch = (name) => {
    const { listing } = ask({ listing: name });
    if (listing !== undefined) listings.set(name, listing);
  };
  const awaitPages: Rows['awaitPages'] = (key, ids) => {
    const pageIds = ids.filter((id) => !pages.has(id));
    if (pageIds.length > 0) ask({ key, pageIds }).pages?.forEach((value, id) => pages.set(id, value));
  };
  return { ...rows, items, listings, pages, awaitPages };
}

/** Lua's calls of the host are synchronous, so the whole thread sleeps. */
function waitForAnswer(miss: Miss): Fetched {
  Atomics.store(isAnswered, 0, 0);
  send({ miss });
  // The wake-up for the previous answer may arrive only now, if this thread found that answer without sleeping.
  while (Atomics.load(isAnswered, 0) === 0) Atomics.wait(isAnswered, 0, 0);
  return receiveMessageOnPort(port)!.message as Fetched;
}

function send(message: WorkerMessage | 'ready'): void {
  pausedAtCpuMs[0] = cpuMsOf(process.threadCpuUsage());
  port.postMessage(message);
}
