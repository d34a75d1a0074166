/**
 * Detects the workers of job queues that have not logged in as `worker`. ../README.md has the rules.
 *
 * Traffic can't tell a retry from a new job, so this only keeps the common libraries working with their plain settings.
 * Add no rule here: the cure for any other case is the login.
 */
import type { Clock } from '../../env/time/clock.ts';
import { type DataCommands, nameOf } from '../../evaluator/commands/command.ts';
import { HASH_COMMANDS } from '../../evaluator/commands/hashes.ts';
import { isPop } from '../../evaluator/commands/pops.ts';
import { SORTED_SET_COMMANDS } from '../../evaluator/commands/sorted-sets.ts';
import type { Bytes } from '../../evaluator/resp/reply.ts';
import type { Words } from '../../evaluator/resp/words.ts';
import type { QueueRole } from '../../protocol/redis-document.ts';
import type { Job } from '../transactions/job.ts';

const PUSHES = new Set(['lpush', 'rpush', 'xadd']);
/** A connection polls while this many of its latest commands hold two pops. */
const POLL_COMMANDS = 64;
/** A connection that has removed an element may store it elsewhere with this many commands. */
const STORE_COMMANDS = 8;
/** A library may add fields to a job before it stores the job again. */
const JOB_GROWTH_FACTOR = 1.5;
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
  #hasPopped = false;
  readonly #poppedKeys = new Set<Bytes>();
  #commandCount = 0;
  /** These hold the numbers of commands. */
  #lastPop = -Infinity;
  #previousPop = -Infinity;
  #lastRemoval = -Infinity;
  /** The connection may store this much in return for the elements that it has removed. */
  #creditBytes = 0;
  #hasStoredSinceRemoval = false;

  /** True if the connection waits for jobs, so that no user waits for its reads. */
  get awaitsJobs(): boolean {
    return this.hasBlocked || this.#commandCount - this.#previousPop <= POLL_COMMANDS;
  }

  /** Returns true if these writes wait for the end of an outage, even if the connection's reads don't. */
  waitsWith(writes: readonly Words[], workers: BlockingWorkers): boolean {
    return this.#hasPopped || writes.some(isPop) || (workers.arePresent && mayBeTaskNote(writes));
  }

  /** Returns the role of a transaction that is about to run, and charges what it stores to the credit. */
  claimRole(commands: readonly Words[]): QueueRole {
    if (this.#hasJustRemoved && this.#spendCredit(storedBytesOf(commands))) return 'worker';
    // A worker puts jobs back into the lists that it pops. Its pushes to other keys send new jobs.
    const sendsJob = (words: Words): boolean => PUSHES.has(nameOf(words)) && !this.#poppedKeys.has(words[1]!);
    return this.#hasPopped && !commands.some(sendsJob) ? 'worker' : 'sender';
  }

  noteCommand(): void {
    this.#commandCount += 1;
  }

  /** If the primary does not tell the size of a removal, any size is credited, so that no job is lost. */
  noteResult({ take, keys, transaction, removedBytes = Infinity }: Readonly<Job>): void {
    if (take === undefined) return;
    if (take !== 'removed') this.notePop(keys);
    if (take === 'asked') return;
    // Only consecutive removals add up, so that a rate limiter can't save up for a job.
    if (this.#hasStoredSinceRemoval || !this.#hasJustRemoved) this.#creditBytes = 0;
    this.#creditBytes += JOB_GROWTH_FACTOR * Math.max(0, removedBytes - storedBytesOf(transaction.commands));
    this.#hasStoredSinceRemoval = false;
    this.#lastRemoval = this.#commandCount;
  }

  notePop(keys: Words): void {
    this.#hasPopped = true;
    for (const key of keys) {
      const fits = this.#poppedKeys.size < POPPED_KEYS_MAX && key.length <= POPPED_KEY_BYTES_MAX;
      if (fits) this.#poppedKeys.add(key);
    }
    this.#previousPop = this.#lastPop;
    this.#lastPop = this.#commandCount;
  }

  get #hasJustRemoved(): boolean {
    return this.#commandCount - this.#lastRemoval <= STORE_COMMANDS;
  }

  #spendCredit(bytes: number): boolean {
    if (bytes === 0) return false;
    this.#hasStoredSinceRemoval = true;
    if (bytes > this.#creditBytes) return false;
    this.#creditBytes -= bytes;
    return true;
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

/** Celery records and acknowledges a task with a transaction that changes one hash and one sorted set. */
export function mayBeTaskNote(commands: readonly Words[]): boolean {
  const hasWriteOf = (table: DataCommands): boolean =>
    commands.some((words) => table[nameOf(words)]?.flags.includes('write') === true);
  return commands.length === 2 && hasWriteOf(HASH_COMMANDS) && hasWriteOf(SORTED_SET_COMMANDS);
}

/** Returns the size of what the commands add to lists, sorted sets and streams. */
function storedBytesOf(commands: readonly Words[]): number {
  return commands
    .filter((words) => PUSHES.has(nameOf(words)) || nameOf(words) === 'zadd')
    .flatMap((words) => words.slice(2))
    .reduce((bytes, word) => bytes + word.length, 0);
}
