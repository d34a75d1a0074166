/**
 * Guesses from a connection's commands whether it belongs to a job-queue worker. A worker's commands wait out
 * an outage, and may use the storage reserve to requeue jobs when a quota or the disk is full. Any other
 * client is a sender. See "Workers" in ../README.md.
 *
 * Commands alone can't distinguish a retried job from a new one, so these heuristics only keep the common
 * libraries working with their default settings. Don't add more: any other worker should log in as `worker`.
 */
import type { Clock } from '../../../env/time/clock.ts';
import { type DataCommands, nameOf } from '../../evaluator/commands/command.ts';
import { HASH_COMMANDS } from '../../evaluator/commands/hashes.ts';
import { isPop } from '../../evaluator/commands/pops.ts';
import { SORTED_SET_COMMANDS } from '../../evaluator/commands/sorted-sets.ts';
import type { Bytes } from '../../evaluator/resp/reply.ts';
import type { Argv } from '../../evaluator/resp/argv.ts';
import type { QueueRole } from '../../protocol/redis-document.ts';
import type { PendingTransaction } from '../transactions/pending-transaction.ts';

const PUSHES = new Set(['lpush', 'rpush', 'xadd']);
/** Two pops within this many commands count as polling a queue. */
const POLL_COMMANDS = 64;
/** A push within this many commands after a removal counts as moving the job. */
const STORE_COMMANDS = 8;
/** A moved job may grow by this factor, because queue libraries add fields when they requeue it. */
const JOB_GROWTH_FACTOR = 1.5;
const POPPED_KEYS_MAX = 128;
const POPPED_KEY_BYTES_MAX = 256;
/** A task note (blocking/task-note.ts) is expected within this time after a worker has received a job. */
const NOTE_MS = 2_000;
const COUNTED_JOBS_MAX = 128;
/**
 * A connection that asks for the reserve more often than jobs are popped is probably a sender. It is refused
 * until it has not asked for this long.
 */
const SENDER_MS = 10_000;

/** One connection's history of pops and removals. */
export class QueueUse {
  hasBlocked = false;
  #hasPopped = false;
  readonly #poppedKeys = new Set<Bytes>();
  #commandCount = 0;
  /** These three are values of `#commandCount`. A pop counts even if it found the queue empty. */
  #lastPop = -Infinity;
  #previousPop = -Infinity;
  #lastRemoval = -Infinity;
  /** How many bytes the connection may requeue into the reserve. It earns them by removing elements. */
  #creditBytes = 0;
  #hasStoredSinceRemoval = false;

  /** True if the connection has blocked, or polls a queue. */
  get awaitsJobs(): boolean {
    return this.hasBlocked || this.#commandCount - this.#previousPop <= POLL_COMMANDS;
  }

  /** Returns whether these writes should wait out an outage. */
  waitsWith(writes: readonly Argv[], workers: BlockingWorkers): boolean {
    return this.#hasPopped || writes.some(isPop) || (workers.arePresent && mayBeTaskNote(writes));
  }

  /** Guesses the role for these commands, and spends credit if they requeue jobs. */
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
   * Notes a finished transaction's pops, and grants credit for its removals: unlimited, if of unknown size.
   */
  noteResult({ dequeue, keys, transaction, removedBytes = Infinity }: Readonly<PendingTransaction>): void {
    if (dequeue === undefined) return;
    if (dequeue !== 'removed') this.notePop(keys);
    if (dequeue === 'asked') return;
    // Credit can't be saved up, or a rate limiter that alternates ZREM and ZADD could earn enough for a new
    // job.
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
 * The connections to a database that have sent a blocking pop, and the number of jobs that they have
 * received. The count is shared, because a worker may pop a job on one connection and requeue it on another.
 */
export class BlockingWorkers {
  readonly #clock: Clock;
  /** Each signal aborts when its connection closes. */
  readonly #connections = new Set<AbortSignal>();
  #lastJobMs = -Infinity;
  #jobCount = 0;
  /** When `redeemJob` last refused each connection. */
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
   * Returns whether a write that lacked space may be retried in the reserve. A requeue looks like any other
   * write, so each delivered job allows one retry.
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

/**
 * Returns true if the commands are one hash write and one sorted-set write. Celery workers send such a pair
 * to mark a job as in progress (ZADD and HSET), and to acknowledge it (ZREM and HDEL).
 */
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
