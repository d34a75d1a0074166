/**
 * Evaluates transactions with scripts in a thread, one call at a time. A script can catch the error of its step
 * limit, so only the end of its thread is sure to stop it. Other commands go on meanwhile. Whole reads use such a thread too.
 */
import { once } from 'node:events';
import { extname, join } from 'node:path';
import { Worker } from 'node:worker_threads';
import { messageOf } from '../../base/errors.ts';
import type { Clock } from '../../env/time/clock.ts';
import type { ScriptLimits } from '../limits.ts';
import type { Evaluation, Transaction } from './evaluate.ts';
import { SplitAndRetry } from '../resp/split-and-retry.ts';
import { setScriptDeadline } from './script-deadline.ts';
import type { Fetch, Fetched, ScriptRequest, WorkerData, WorkerMessage } from './script-messages.ts';

export interface EvaluationOptions {
  readonly signal?: AbortSignal | undefined;
  /** With this function, a script waits for a row that it misses. Its time limit starts anew with each such row. */
  readonly fetch?: Fetch;
}

export class ScriptThread {
  readonly #clock: Clock;
  readonly #limits: ScriptLimits;
  readonly #isAnswered = new Int32Array(new SharedArrayBuffer(Int32Array.BYTES_PER_ELEMENT));
  #worker: Worker | undefined;
  #lastCall: Promise<unknown> = Promise.resolve();

  constructor(clock: Clock, limits: ScriptLimits) {
    this.#clock = clock;
    this.#limits = limits;
  }

  /**
   * @throws SplitAndRetry if a script has exceeded a limit; the errors of `fetch`; the signal's reason if it aborts
   * before the call's turn.
   */
  evaluate(
    transactions: readonly Transaction[],
    rows: ScriptRequest['rows'],
    { signal, fetch }: EvaluationOptions = {},
  ): Promise<Evaluation> {
    const call = this.#lastCall.then(() => {
      signal?.throwIfAborted();
      return this.#call({ transactions, rows, waitsForRows: fetch !== undefined }, fetch);
    });
    // The caller handles the error. The next call only waits for its turn.
    this.#lastCall = call.catch(() => {});
    return call;
  }

  /** Ends the thread. The next call starts another. */
  async stop(): Promise<void> {
    const worker = this.#worker;
    this.#worker = undefined;
    await worker?.terminate();
  }

  async #call(request: ScriptRequest, fetch: Fetch | undefined): Promise<Evaluation> {
    const worker = (this.#worker ??= await startWorker({
      isAnswered: this.#isAnswered,
      stepsMax: this.#limits.stepsMax,
    }));
    let failure: { readonly error: unknown } | undefined;
    worker.postMessage(request);
    for (;;) {
      const message = await this.#nextMessage(worker);
      if ('evaluation' in message) {
        if (failure !== undefined) throw failure.error;
        return message.evaluation;
      }
      // After a failure the script ends as a void run does, which is cheaper than a new thread.
      const answer = await fetch!(message.miss).catch((error: unknown): Fetched => {
        failure = { error };
        return {};
      });
      worker.postMessage(answer);
      Atomics.store(this.#isAnswered, 0, 1);
      Atomics.notify(this.#isAnswered, 0);
    }
  }

  async #nextMessage(worker: Worker): Promise<WorkerMessage> {
    const late = Promise.withResolvers<never>();
    // After a stall of this process, an answer that is already there gets its turn first.
    const timer = setScriptDeadline(this.#clock, this.#limits.msMax, () =>
      this.#clock.defer(() => late.reject(new Error(`it ran for more than ${this.#limits.msMax} ms`))),
    );
    try {
      const [message] = (await Promise.race([once(worker, 'message'), late.promise])) as [WorkerMessage];
      return message;
    } catch (cause) {
      await this.stop();
      throw new SplitAndRetry(`ERR the script was ended, and nothing was written: ${messageOf(cause)}`, {
        cause,
      });
    } finally {
      timer.cancel();
    }
  }
}

async function startWorker(workerData: WorkerData): Promise<Worker> {
  const worker = new Worker(join(import.meta.dirname, `script-worker${extname(import.meta.filename)}`), {
    execArgv: [],
    workerData,
  });
  await once(worker, 'message');
  return worker;
}
