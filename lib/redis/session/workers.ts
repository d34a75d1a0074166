/** Tells from what connections do which of them belong to workers. ../README.md has the rules W1 to W4. */
import type { Clock } from '../../env/time/clock.ts';
import { nameOf } from '../../evaluator/commands/command.ts';
import type { Bytes } from '../../evaluator/resp/reply.ts';
import type { Words } from '../../evaluator/resp/words.ts';
import type { QueueRole, Take } from '../../protocol/redis-document.ts';

/** A connection polls while this many of its latest commands hold two pops. */
const POLL_COMMANDS = 64;
/** A connection that has removed an element may store it elsewhere with this many commands. */
const STORE_COMMANDS = 8;
const POPPED_KEYS_MAX = 128;
const POPPED_KEY_BYTES_MAX = 256;
/** A worker notes a job this soon after it has got it. */
const NOTE_MS = 2_000;
const COUNTED_JOBS_MAX = 128;
/** A connection that is refused this often is a sender, which must leave the jobs to the workers' retries. */
const SENDER_MS = 10_000;

/** What one connection has done with queues. */
export class QueueUse {
  hasBlocked = false;
  /** True once the connection has run a pop, or has got elements in another way. */
  hasPopped = false;
  readonly #poppedKeys = new Set<Bytes>();
  #commandCount = 0;
  /** These hold the numbers of commands. */
  #lastPop = -Infinity;
  #previousPop = -Infinity;
  #lastRemoval = -Infinity;

  /** True if the connection waits for jobs, so that no user waits for its reads. */
  get awaitsJobs(): boolean {
    return this.hasBlocked || this.#commandCount - this.#previousPop <= POLL_COMMANDS;
  }

  /** A worker puts jobs back into the lists that it pops. Its pushes to other lists send new jobs. */
  roleFor(commands: readonly Words[]): QueueRole {
    if (this.#commandCount - this.#lastRemoval <= STORE_COMMANDS) return 'worker';
    const sendsJob = (words: Words): boolean =>
      ['lpush', 'rpush'].includes(nameOf(words)) && !this.#poppedKeys.has(words[1]!);
    return this.hasPopped && !commands.some(sendsJob) ? 'worker' : 'sender';
  }

  noteCommand(): void {
    this.#commandCount += 1;
  }

  noteTake(take: Take, keys: Words): void {
    if (take !== 'asked') this.#lastRemoval = this.#commandCount;
    if (take === 'removed') return;
    this.hasPopped = true;
    for (const key of keys) {
      const fits = this.#poppedKeys.size < POPPED_KEYS_MAX && key.length <= POPPED_KEY_BYTES_MAX;
      if (fits) this.#poppedKeys.add(key);
    }
    this.#previousPop = this.#lastPop;
    this.#lastPop = this.#commandCount;
  }
}

/** The connections that have sent a blocking pop in one database. Their workers may store jobs on other connections. */
export class BlockingWorkers {
  readonly #clock: Clock;
  /** Each connection is known by the signal of its end. */
  readonly #connections = new Set<AbortSignal>();
  #lastJobMs = -Infinity;
  #jobCount = 0;
  /** Holds the last time at which each connection has found no job left to redeem. */
  readonly #refusedMs = new WeakMap<QueueUse, number>();

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  get arePresent(): boolean {
    return this.#connections.size > 0;
  }

  get haveJustGotJob(): boolean {
    return this.#clock.monotonicMs() - this.#lastJobMs < NOTE_MS;
  }

  add(ended: AbortSignal): void {
    if (ended.aborted || this.#connections.has(ended)) return;
    this.#connections.add(ended);
    ended.addEventListener('abort', () => this.#connections.delete(ended));
  }

  noteJob(): void {
    this.#lastJobMs = this.#clock.monotonicMs();
    this.#jobCount = Math.min(this.#jobCount + 1, COUNTED_JOBS_MAX);
  }

  /** Returns true if a write that was refused for lack of space may be repeated as a worker's, once for each job. */
  redeemJob(connection: QueueUse): boolean {
    const nowMs = this.#clock.monotonicMs();
    const isSender = nowMs - (this.#refusedMs.get(connection) ?? -Infinity) < SENDER_MS;
    if (isSender || this.#jobCount === 0) {
      this.#refusedMs.set(connection, nowMs);
      return false;
    }
    this.#jobCount -= 1;
    return true;
  }
}
