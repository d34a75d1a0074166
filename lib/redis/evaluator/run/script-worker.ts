/** The entry point of the worker thread that `ScriptThread` starts. */
import { flushCompileCache } from 'node:module';
import { parentPort, receiveMessageOnPort, workerData } from 'node:worker_threads';
import { messageOf } from '../../../base/errors.ts';
import { KIB, MIB } from '../../../base/limits.ts';
import { LRUCache } from 'lru-cache';
import {
  type Bytes,
  type Reply,
  type RespVersion,
  encodeReply,
  isErrorReply,
  sizeOfReply,
} from '../resp/reply.ts';
import { divideBulk, fitsBatch } from './bulk-script.ts';
import { type Evaluation, type Transaction, evaluate, namedKeysOf } from './evaluate.ts';
import { FetchedRows } from './fetched-rows.ts';
import { GuessedRows } from './guessed-rows.ts';
import { SplitAndRetry } from '../resp/split-and-retry.ts';
import { ScoreCache } from '../stored/score-cache.ts';
import type { Interpreter, StoredItem } from '../view/view.ts';
import { cpuMsOf } from './script-deadline.ts';
import type { Fetched, Miss, ScriptRequest, WorkerData, WorkerMessage } from './script-messages.ts';
import { ReceivedScripts } from './sent-scripts.ts';

const SMALL_REPLY_BYTES_MAX = 16 * KIB;
const WRITTEN_PAGE_BYTES_MAX = 4 * MIB;

const port = parentPort!;
const { isAnswered, hasGuessed, pausedAtCpuMs, scriptAtCpuMs, lua, scoreCacheSizes } =
  workerData as WorkerData;
const scoreCache = new ScoreCache(scoreCacheSizes);
const writtenPages = new LRUCache<string, Bytes>({ maxSize: WRITTEN_PAGE_BYTES_MAX });
const scripts = new ReceivedScripts();
const guessedRows = new GuessedRows(hasGuessed);
/** The rows of the latest bulk script, by `BulkRequest.id`. Fetching them again for a rerun is slow. */
const bulkItems = new Map<string, Map<Bytes, StoredItem | undefined>>();

void prepare();

async function prepare(): Promise<void> {
  const loaded = lua && (await (await import('../lua/interpreter.ts')).loadInterpreter(lua));
  const interpreter: Interpreter = (view, call) => {
    scriptAtCpuMs[0] = cpuMsOf(process.threadCpuUsage());
    guessedRows.source = call.source;
    return loaded!(view, call);
  };
  port.on('message', function onRequest(request: ScriptRequest): void {
    const message = answerTo(request, interpreter);
    send(message);
    if (!('crash' in message)) return;
    port.off('message', onRequest);
    void prepare();
  });
  // The compile cache speeds up this thread's next start, but Node won't write it if the process is killed.
  flushCompileCache();
  send('ready');
}

function answerTo(request: ScriptRequest, interpreter: Interpreter): WorkerMessage {
  const transactions = scripts.resolve(request);
  try {
    const evaluation = evaluateFetching(
      transactions,
      { ...request, rows: { ...request.rows, scoreCache } },
      interpreter,
    );
    const results = evaluation.results.map((replies, index) =>
      replies?.map((reply) => encodedIfLarge(reply, transactions[index]!.version)),
    );
    return { evaluation: { ...evaluation, results } };
  } catch (error) {
    return error instanceof SplitAndRetry ? { refusal: error.message } : { crash: messageOf(error) };
  }
}

function evaluateFetching(
  transactions: readonly Transaction[],
  { rows, bounds, waitsMax, bulk, guessing }: ScriptRequest,
  interpreter: Interpreter,
): Evaluation {
  if (waitsMax === undefined) return evaluate(transactions, rows, { interpreter, bounds });
  const items = bulkItems.get(bulk?.id ?? '') ?? new Map<Bytes, StoredItem | undefined>();
  if (guessing !== undefined) guessedRows.beginRun(guessing);
  const fetched = new FetchedRows(
    rows,
    waitsMax,
    items,
    writtenPages,
    waitForAnswer,
    guessing && guessedRows,
  );
  if (bulk !== undefined) fetched.fetchAgain(bulk.changedKeys.filter((key) => !rows.items.has(key)));
  const evaluation = evaluate(transactions, fetched.rows, { interpreter, bounds });
  fetched.keepPages(evaluation);
  if (guessing !== undefined) {
    guessedRows.endRun(evaluation, items);
    return { ...evaluation, guesses: fetched.guesses };
  }
  if (bulk === undefined || fitsBatch(evaluation, bulk.batchKeysMax)) return evaluation;
  bulkItems.clear();
  bulkItems.set(bulk.id, items);
  fetched.fetchMissed(evaluation);
  const declared = transactions.flatMap(({ commands, watched }) => [
    ...(watched?.keys() ?? []),
    ...namedKeysOf(commands),
  ]);
  return divideBulk(evaluation, { items, given: rows.items, declared }, bulk.batchKeysMax);
}

/** The main thread forwards one string quickly, but would take long to receive and encode many items. */
function encodedIfLarge(reply: Reply, version: RespVersion | undefined): Reply {
  if (version === undefined || isErrorReply(reply) || sizeOfReply(reply) <= SMALL_REPLY_BYTES_MAX) {
    return reply;
  }
  return { encoded: encodeReply(reply, version) };
}

/** Blocks this thread until the main thread has answered, because `redis.call` is synchronous. */
function waitForAnswer(miss: Miss): Fetched {
  Atomics.store(isAnswered, 0, 0);
  send({ miss });
  // Wait in a loop, because a late notification for the previous response can wake this thread too early.
  while (Atomics.load(isAnswered, 0) === 0) Atomics.wait(isAnswered, 0, 0);
  return receiveMessageOnPort(port)!.message as Fetched;
}

function send(message: WorkerMessage | 'ready'): void {
  pausedAtCpuMs[0] = cpuMsOf(process.threadCpuUsage());
  port.postMessage(message);
}
