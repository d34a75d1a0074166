/**
 * Evaluates transactions in a worker thread, one call at a time, while the main thread serves other commands.
 * It is used for Lua scripts and for expensive commands. A single Lua instruction can take arbitrarily long,
 * so terminating the thread is the only reliable way to stop a script.
 */
import { once } from 'node:events';
import { extname, join } from 'node:path';
import { setFlagsFromString } from 'node:v8';
import { Worker } from 'node:worker_threads';
import { messageOf } from '../../../base/errors.ts';
import type { Clock, Timer } from '../../../env/time/clock.ts';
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
  /** Without these, the thread loads no interpreter. */
  readonly lua?: LuaLimits;
  /** The CPU time limit for each script. It starts again after each fetch, unless `countsWaits` is set. */
  readonly msMax: number;
  readonly countsWaits?: boolean;
  /** The limit for the thread's JavaScript heap, which does not include Lua's memory. */
  readonly heapMibMax?: number;
  readonly scoreCacheSizes?: ScoreCacheSizes | undefined;
}

export interface EvaluationOptions {
  readonly signal?: AbortSignal | undefined;
  /** Fetches missing data while the thread blocks, within `waitsMax` (see `ScriptRequest`). */
  readonly fetch?: Fetch;
  readonly waitsMax?: number;
  /** Overrides the thread's time limit for this call. */
  readonly msMax?: number | undefined;
  readonly bulk?: ScriptRequest['bulk'];
  readonly guessing?: ScriptRequest['guessing'];
  readonly bounds?: Bounds;
}

/** Thrown when a script is aborted because it exceeded its limit on steps, memory or time. */
export class ScriptEnded extends SplitAndRetry {
  constructor(cause: unknown) {
    super(`ERR the script was ended, and nothing was written: ${messageOf(cause)}`, { cause });
  }
}

export class ScriptThread {
  readonly #clock: Clock;
  readonly #settings: ThreadSettings;
  readonly #isAnswered = new Int32Array(new SharedArrayBuffer(Int32Array.BYTES_PER_ELEMENT));
  readonly #hasGuessed = new Int32Array(new SharedArrayBuffer(Int32Array.BYTES_PER_ELEMENT));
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

  /** True if the latest evaluation has guessed a row, even if it has failed. */
  get hasGuessed(): boolean {
    return Atomics.load(this.#hasGuessed, 0) === 1;
  }

  /**
   * Evaluates the transactions after all earlier calls have finished.
   * @throws ScriptEnded, or SplitAndRetry for another limit; the errors of `fetch`; `signal.reason` if
   * `signal` aborts before the evaluation starts.
   */
  evaluate(
    transactions: readonly Transaction[],
    rows: ScriptRequest['rows'],
    {
      signal,
      fetch,
      waitsMax = Infinity,
      bulk,
      guessing,
      bounds,
      msMax = this.#settings.msMax,
    }: EvaluationOptions = {},
  ): Promise<Evaluation> {
    const call = this.#lastCall.then(() => {
      signal?.throwIfAborted();
      const request = { rows, bounds, waitsMax: fetch && waitsMax, bulk, guessing };
      return this.#call(transactions, request, { fetch, msMax });
    });
    // The caller handles the error. The next call only needs to know that this call has finished.
    this.#lastCall = call.catch(() => {});
    return call;
  }

  /** Starts the worker thread if it is not running, and resolves when it is ready. */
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

  /** Terminates the worker thread. The next evaluation starts a new one. */
  async stop(): Promise<void> {
    const worker = this.#worker;
    this.#worker = undefined;
    await worker?.terminate();
  }

  /**
   * Terminates the worker once the queued calls have finished, to free the memory that a large evaluation
   * used.
   */
  release(): void {
    this.#lastCall = this.#lastCall.then(() => this.stop());
  }

  async #call(
    transactions: readonly Transaction[],
    request: Omit<ScriptRequest, keyof NamedTransactions>,
    { fetch, msMax }: { readonly fetch: Fetch | undefined; readonly msMax: number },
  ): Promise<Evaluation> {
    Atomics.store(this.#hasGuessed, 0, 0);
    const worker = await this.untilReady();
    const late = Promise.withResolvers<never>();
    // Avoid an unhandled rejection if the timeout fires during a fetch, when nothing awaits this promise.
    late.promise.catch(() => {});
    let deadline = this.#startDeadline(worker, msMax, late.reject);
    let failure: { readonly error: unknown } | undefined;
    try {
      worker.postMessage({ ...request, ...this.#sentScripts.name(transactions) } satisfies ScriptRequest);
      for (;;) {
        const message = await this.#nextMessage(worker, late.promise);
        if (!('miss' in message)) return this.#evaluationIn(message, worker, failure);
        if (this.#settings.countsWaits !== true) deadline.cancel();
        // If the fetch fails, unblock the worker with an empty answer, and throw once it has finished. That
        // is cheaper than restarting the thread.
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
    // Clear V8's heap size flag, which would override `resourceLimits`. Running threads keep their current
    // limits.
    if (heapMibMax !== undefined) setFlagsFromString('--max-old-space-size=0');
    const worker = new Worker(join(import.meta.dirname, `script-worker${extname(import.meta.filename)}`), {
      execArgv: [],
      workerData: {
        isAnswered: this.#isAnswered,
        hasGuessed: this.#hasGuessed,
        pausedAtCpuMs: this.#pausedAtCpuMs,
        scriptAtCpuMs: this.#scriptAtCpuMs,
        lua,
        scoreCacheSizes,
      } satisfies WorkerData,
      ...(heapMibMax !== undefined && { resourceLimits: { maxOldGenerationSizeMb: heapMibMax } }),
    });
    // An error in an idle worker must not crash the process. The next call to that worker times out instead.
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
    // Avoid an unhandled rejection. `untilReady` reports the failure to the next caller.
    this.#ready.catch(() => {});
  }

  #startDeadline(worker: Worker, msMax: number, onLate: (error: Error) => void): Timer {
    const startCpuMs = this.#pausedAtCpuMs[0]!;
    // `cpuUsage` rejects if the worker has exited. The script then times out.
    const usedCpuMs = (): Promise<number> =>
      worker.cpuUsage().then(
        (usage) => cpuMsOf(usage) - Math.max(startCpuMs, this.#scriptAtCpuMs[0]!),
        () => Infinity,
      );
    // Defer the timeout, so that a result which arrived while this process was stalled is handled first.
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
