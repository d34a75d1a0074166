/**
 * Guesses from a connection's commands whether it belongs to a job-queue worker that has not logged in as the
 * user `worker`. Workers have two privileges. During an outage, their commands wait instead of failing. When
 * a storage quota is full, they may use reserved extra space to requeue jobs. See ../README.md.
 *
 * Commands alone can't distinguish a retried job from a new job, so these heuristics only keep the common
 * libraries working with their default settings. Don't add more: any other worker should log in as `worker`.
 */
import type { Clock } from '../../env/time/clock.ts';
import { type DataCommands, nameOf } from '../../evaluator/commands/command.ts';
import { HASH_COMMANDS } from '../../evaluator/commands/hashes.ts';
import { isPop } from '../../evaluator/commands/pops.ts';
import { SORTED_SET_COMMANDS } from '../../evaluator/commands/sorted-sets.ts';
import type { Bytes } from '../../evaluator/resp/reply.ts';
import type { Argv } from '../../evaluator/resp/argv.ts';
import type { QueueRole } from '../../protocol/redis-document.ts';
import type { PendingTransaction } from '../transactions/pending-transaction.ts';

const PUSHES = new Set(['lpush', 'rpush', 'xadd']);
/** A connection is considered to poll a queue if it has sent two pops within this many recent commands. */
const POLL_COMMANDS = 64;
/**
 * A worker moves a job by removing it from one queue and then adding it to another. The addition counts as a
 * move only within this many commands after the removal. Unlike a new job, a move may exceed a full quota.
 */
const STORE_COMMANDS = 8;
/** A requeued job may be this many times its original size, because queue libraries add fields to it. */
const JOB_GROWTH_FACTOR = 1.5;
const POPPED_KEYS_MAX = 128;
const POPPED_KEY_BYTES_MAX = 256;
/**
 * After popping a job, a worker such as Celery's writes a note that the job is in progress. The gateway
 * expects that write within this time after the pop.
 */
const NOTE_MS = 2_000;
const COUNTED_JOBS_MAX = 128;
/**
 * When a quota is full, some space is reserved for workers that requeue jobs. A connection that was denied
 * this space is treated as a producer of new jobs for this long, and each further denial restarts the period.
 * So a producer that keeps retrying can't use up the workers' space.
 */
const SENDER_MS = 10_000;

/** One connection's history of pops and removals, used to guess whether it is a job-queue worker. */
export class QueueUse {
  hasBlocked = false;
  #hasPopped = false;
  readonly #poppedKeys = new Set<Bytes>();
  #commandCount = 0;
  /**
   * When the connection last popped from a queue, as a value of `#commandCount`. Likewise, `#previousPop`
   * marks the pop before that, and `#lastRemoval` the last command that actually removed an element.
   */
  #lastPop = -Infinity;
  #previousPop = -Infinity;
  #lastRemoval = -Infinity;
  /**
   * The connection's allowance for requeuing jobs: how many bytes it may add to queues although the storage
   * quota is full. The connection earns the allowance by removing queue elements.
   */
  #creditBytes = 0;
  #hasStoredSinceRemoval = false;

  /** True if the connection blocks on or polls a queue. It is then taken for a background worker. */
  get awaitsJobs(): boolean {
    return this.hasBlocked || this.#commandCount - this.#previousPop <= POLL_COMMANDS;
  }

  /** Returns true if the writes look like a worker's, and so should wait out an outage instead of failing. */
  waitsWith(writes: readonly Argv[], workers: BlockingWorkers): boolean {
    return this.#hasPopped || writes.some(isPop) || (workers.arePresent && mayBeTaskNote(writes));
  }

  /**
   * Classifies a transaction as coming from a job-queue `worker`, which may exceed a full quota, or from a
   * `sender` of new jobs, which may not. If the transaction requeues a job that the connection has just
   * removed, the job's size is deducted from the connection's allowance (`#creditBytes`).
   */
  claimRole(commands: readonly Argv[]): QueueRole {
    if (this.#hasJustRemoved && this.#spendCredit(storedBytesOf(commands))) return 'worker';
    // A push to a key that this connection has popped requeues a job. A push to any other key is a new job.
    const sendsJob = (argv: Argv): boolean => PUSHES.has(nameOf(argv)) && !this.#poppedKeys.has(argv[1]!);
    return this.#hasPopped && !commands.some(sendsJob) ? 'worker' : 'sender';
  }

  noteCommand(): void {
    this.#commandCount += 1;
  }

  /**
   * Records what a finished transaction has removed from queues. The removed bytes raise `#creditBytes`, so
   * that the connection can requeue the job even if the quota is full. If the primary does not report the
   * removed size, the allowance is unlimited, because a rejected requeue would lose the job.
   */
  noteResult({ dequeue, keys, transaction, removedBytes = Infinity }: Readonly<PendingTransaction>): void {
    if (dequeue === undefined) return;
    if (dequeue !== 'removed') this.notePop(keys);
    if (dequeue === 'asked') return;
    // Reset the allowance for writing beyond a full quota, unless this removal closely follows another with
    // no addition in between. Otherwise a rate limiter, which alternately removes and adds elements, could
    // save up enough allowance for its connection to enqueue a new job beyond the quota.
    if (this.#hasStoredSinceRemoval || !this.#hasJustRemoved) this.#creditBytes = 0;
    this.#creditBytes += JOB_GROWTH_FACTOR * Math.max(0, removedBytes - storedBytesOf(transaction.commands));
    this.#hasStoredSinceRemoval = false;
    this.#lastRemoval = this.#commandCount;
  }

  notePop(keys: Argv): void {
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

/**
 * Tracks the connections that have sent a blocking pop in one database, and counts the jobs they received.
 * This state is shared, because a worker may pop a job on one connection and store it on another.
 */
export class BlockingWorkers {
  readonly #clock: Clock;
  /** Each connection is represented by the signal that aborts when it closes. */
  readonly #connections = new Set<AbortSignal>();
  #lastJobMs = -Infinity;
  #jobCount = 0;
  /** For each connection, the last time at which it was denied the space reserved for job-queue workers. */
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

  /**
   * Returns true if a write that was rejected for lack of space may be retried in the space reserved for
   * job-queue workers. The write might be requeuing a popped job, so one retry is granted for each job that a
   * blocking pop has delivered in this database.
   */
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
export function mayBeTaskNote(commands: readonly Argv[]): boolean {
  const hasWriteOf = (table: DataCommands): boolean =>
    commands.some((argv) => table[nameOf(argv)]?.flags.includes('write') === true);
  return commands.length === 2 && hasWriteOf(HASH_COMMANDS) && hasWriteOf(SORTED_SET_COMMANDS);
}

/** Returns the size of what the commands add to lists, sorted sets and streams. */
function storedBytesOf(commands: readonly Argv[]): number {
  return commands
    .filter((argv) => PUSHES.has(nameOf(argv)) || nameOf(argv) === 'zadd')
    .flatMap((argv) => argv.slice(2))
    .reduce((bytes, arg) => bytes + arg.length, 0);
}
