/**
 * Evaluates transactions with scripts in a thread, one call at a time. One step of Lua can take any time, so only the
 * end of its thread is sure to stop a script. Other commands go on meanwhile. Heavy commands use such a thread too.
 */
import { once } from 'node:events';
import { extname, join } from 'node:path';
import { setFlagsFromString } from 'node:v8';
import { Worker } from 'node:worker_threads';
import { messageOf } from '../../base/errors.ts';
import type { Clock, Timer } from '../../env/time/clock.ts';
import { COMMAND_LIMITS } from '../limits.ts';
import type { LuaLimits } from '../lua/engine.ts';
import { SplitAndRetry } from '../resp/split-and-retry.ts';
import type { ScoreCacheSizes } from '../stored/score-cache.ts';
import type { Bounds } from '../view/bounds.ts';
import type { Evaluation, Transaction } from './evaluate.ts';
import { cpuMsOf, setScriptDeadline } from './script-deadline.ts';
import type { Fetch, Fetched, ScriptRequest, WorkerData, WorkerMessage } from './script-messages.ts';
import { type NamedTransactions, SentScripts } from './sent-scripts.ts';

export interface ThreadSettings {
  /** A thread without these limits loads no Lua. */
  readonly lua?: LuaLimits;
  /** This time starts anew with each script. So it does with each row that a script has waited for, unless `countsWaits` is set. */
  readonly msMax: number;
  readonly countsWaits?: boolean;
  /** This bounds the memory outside Lua. */
  readonly heapMibMax?: number;
  readonly scoreCacheSizes?: ScoreCacheSizes | undefined;
}

export interface EvaluationOptions {
  readonly signal?: AbortSignal | undefined;
  /** With this function, the commands wait for the pages that they miss, and for `waitsMax` rows. By default, that is all. */
  readonly fetch?: Fetch;
  readonly waitsMax?: number;
  /** This replaces the thread's usual time limit. */
  readonly msMax?: number | undefined;
  readonly bulk?: ScriptRequest['bulk'];
  readonly bounds?: Bounds;
}

/** Says that a script has used up its steps, its memory or its time. */
export class ScriptEnded extends SplitAndRetry {
  constructor(cause: unknown) {
    super(`ERR the script was ended, and nothing was written: ${messageOf(cause)}`, { cause });
  }
}

export class ScriptThread {
  readonly #clock: Clock;
  readonly #settings: ThreadSettings;
  readonly #isAnswered = new Int32Array(new SharedArrayBuffer(Int32Array.BYTES_PER_ELEMENT));
  readonly #pausedAtCpuMs = new Float64Array(new SharedArrayBuffer(Float64Array.BYTES_PER_ELEMENT));
  readonly #scriptAtCpuMs = new Float64Array(new SharedArrayBuffer(Float64Array.BYTES_PER_ELEMENT));
  #worker: Worker | undefined;
  #sentScripts = new SentScripts();
  /** Resolves when the thread has started, or has loaded a new interpreter. */
  #ready: Promise<unknown> | undefined;
  #lastCall: Promise<unknown> = Promise.resolve();

  constructor(clock: Clock, settings: ThreadSettings) {
    this.#clock = clock;
    this.#settings = settings;
  }

  /**
   * @throws ScriptEnded; SplitAndRetry if the result exceeds its bounds; the errors of `fetch`; the signal's reason if
   * it aborts before the call's turn.
   */
  evaluate(
    transactions: readonly Transaction[],
    rows: ScriptRequest['rows'],
    {
      signal,
      fetch,
      waitsMax = Infinity,
      bulk,
      bounds,
      msMax = this.#settings.msMax,
    }: EvaluationOptions = {},
  ): Promise<Evaluation> {
    const call = this.#lastCall.then(() => {
      signal?.throwIfAborted();
      return this.#call(transactions, { rows, bounds, waitsMax: fetch && waitsMax, bulk }, { fetch, msMax });
    });
    // The caller handles the error. The next call only waits for its turn.
    this.#lastCall = call.catch(() => {});
    return call;
  }

  /** Starts the thread if none runs, and resolves when it can take a call. */
  async untilReady(): Promise<Worker> {
    const worker = (this.#worker ??= this.#start());
    try {
      await this.#ready;
    } catch (error) {
      if (worker === this.#worker) await this.stop();
      throw error;
    }
    return worker;
  }

  /** Ends the thread. The next call starts another. */
  async stop(): Promise<void> {
    const worker = this.#worker;
    this.#worker = undefined;
    await worker?.terminate();
  }

  /** Ends the thread after the calls so far, which gives the memory of a large one back to the system. */
  release(): void {
    this.#lastCall = this.#lastCall.then(() => this.stop());
  }

  async #call(
    transactions: readonly Transaction[],
    request: Omit<ScriptRequest, keyof NamedTransactions>,
    { fetch, msMax }: { readonly fetch: Fetch | undefined; readonly msMax: number },
  ): Promise<Evaluation> {
    const worker = await this.untilReady();
    const late = Promise.withResolvers<never>();
    // The time may run out while the script waits for a row.
    late.promise.catch(() => {});
    let deadline = this.#startDeadline(worker, msMax, late.reject);
    let failure: { readonly error: unknown } | undefined;
    try {
      worker.postMessage({ ...request, ...this.#sentScripts.name(transactions) } satisfies ScriptRequest);
      for (;;) {
        const message = await this.#nextMessage(worker, late.promise);
        if (!('miss' in message)) return this.#evaluationIn(message, worker, failure);
        if (this.#settings.countsWaits !== true) deadline.cancel();
        // After a failure the script ends as a void run does, which is cheaper than a new thread.
        const answer = await fetch!(message.miss).catch((error: unknown): Fetched => {
          failure = { error };
          return {};
        });
        if (this.#settings.countsWaits !== true) deadline = this.#startDeadline(worker, msMax, late.reject);
        worker.postMessage(answer);
        Atomics.store(this.#isAnswered, 0, 1);
        Atomics.notify(this.#isAnswered, 0);
      }
    } finally {
      deadline.cancel();
    }
  }

  #start(): Worker {
    const { lua, heapMibMax, scoreCacheSizes = COMMAND_LIMITS.scoreCache } = this.#settings;
    this.#sentScripts = new SentScripts();
    this.#scriptAtCpuMs[0] = 0;
    // V8's flag would override `resourceLimits`. The threads that already run keep the limit that it gave them.
    if (heapMibMax !== undefined) setFlagsFromString('--max-old-space-size=0');
    const worker = new Worker(join(import.meta.dirname, `script-worker${extname(import.meta.filename)}`), {
      execArgv: [],
      workerData: {
        isAnswered: this.#isAnswered,
        pausedAtCpuMs: this.#pausedAtCpuMs,
        scriptAtCpuMs: this.#scriptAtCpuMs,
        lua,
        scoreCacheSizes,
      } satisfies WorkerData,
      ...(heapMibMax !== undefined && { resourceLimits: { maxOldGenerationSizeMb: heapMibMax } }),
    });
    // A thread that fails while no call waits for it must not end the process. The next call runs into its deadline.
    worker.on('error', () => {}).unref();
    this.#expectReady(worker);
    return worker;
  }

  #expectReady(worker: Worker): void {
    this.#ready = new Promise<void>((resolve, reject) => {
      const onExit = (): void => reject(new Error('the thread has ended before it was ready'));
      worker.once('error', reject).once('exit', onExit);
      worker.once('message', () => {
        worker.off('error', reject).off('exit', onExit);
        resolve();
      });
    });
    // The call that needs this thread reports the failure.
    this.#ready.catch(() => {});
  }

  #startDeadline(worker: Worker, msMax: number, onLate: (error: Error) => void): Timer {
    const startCpuMs = this.#pausedAtCpuMs[0]!;
    // A thread that has ended will never finish its script.
    const usedCpuMs = (): Promise<number> =>
      worker.cpuUsage().then(
        (usage) => cpuMsOf(usage) - Math.max(startCpuMs, this.#scriptAtCpuMs[0]!),
        () => Infinity,
      );
    // After a stall of this process, an answer that is already there gets its turn first.
    const expire = (): void => this.#clock.defer(() => onLate(new Error(`it ran for more than ${msMax} ms`)));
    return setScriptDeadline(this.#clock, msMax, expire, usedCpuMs);
  }

  async #nextMessage(worker: Worker, late: Promise<never>): Promise<WorkerMessage> {
    try {
      const [message] = (await Promise.race([once(worker, 'message'), late])) as [WorkerMessage];
      return message;
    } catch (cause) {
      await this.stop();
      const isOutOfMemory = (cause as NodeJS.ErrnoException).code === 'ERR_WORKER_OUT_OF_MEMORY';
      throw new ScriptEnded(isOutOfMemory ? new Error('it has used up the memory of its thread') : cause);
    }
  }

  #evaluationIn(
    message: Exclude<WorkerMessage, { readonly miss: unknown }>,
    worker: Worker,
    failure: { readonly error: unknown } | undefined,
  ): Evaluation {
    if ('crash' in message) this.#expectReady(worker);
    if (failure !== undefined) throw failure.error;
    if ('crash' in message) throw new ScriptEnded(new Error(message.crash));
    if ('refusal' in message) throw new SplitAndRetry(message.refusal);
    return message.evaluation;
  }
}
