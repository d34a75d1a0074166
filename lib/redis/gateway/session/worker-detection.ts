/**
 * Guesses from a connection's commands whether it belongs to a job-queue worker that has not logged in as the
 * user `worker`. Workers have two privileges. During an outage, their commands wait instead of failing. When
 * a storage quota is full, they may use reserved extra space to requeue jobs. See ../README.md.
 *
 * Commands alone can't distinguish a retried job from a new job, so these heuristics only keep the common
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
/** A connection is considered to poll a queue if it has sent two pops within this many recent commands. */
const POLL_COMMANDS = 64;
/**
 * A full storage quota rejects new jobs, but workers may still move existing jobs, for example with RPOP and
 * then LPUSH. The gateway treats a push as such a move only if the same connection has removed a job within
 * this many commands before it.
 */
const STORE_COMMANDS = 8;
/**
 * A worker that has removed a job from a queue may requeue it even if the quota is full. It may write this
 * many times the bytes that it removed, because queue libraries add fields to a requeued job.
 */
const JOB_GROWTH_FACTOR = 1.5;
const POPPED_KEYS_MAX = 128;
const POPPED_KEY_BYTES_MAX = 256;
/**
 * After popping a job, a Celery worker sends a MULTI block that records the job as in progress. If that write
 * fails, the job can be lost. So if such a block arrives within this time after a worker has received a job,
 * the gateway keeps retrying it even if the client disconnects.
 */
const NOTE_MS = 2_000;
const COUNTED_JOBS_MAX = 128;
/**
 * When storage is full, workers may use reserved space to requeue jobs: one write for each job that a
 * blocking pop has delivered. A connection that tries to write more than that is probably adding new jobs.
 *
 * The gateway bars such a connection from the reserved space for this long, to save the space for workers.
 * Each further attempt restarts this time.
 */
const SENDER_MS = 10_000;

/** One connection's history of pops and removals, used to guess whether it is a job-queue worker. */
export class QueueUse {
  hasBlocked = false;
  #hasPopped = false;
  readonly #poppedKeys = new Set<Bytes>();
  #commandCount = 0;
  /**
   * The connection's commands are numbered by `#commandCount`. These three fields hold the numbers of:
   * - `#lastPop`: the latest pop, even if it found the queue empty.
   * - `#previousPop`: the pop before that.
   * - `#lastRemoval`: the latest command that removed an element from a queue.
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

  /**
   * True if the connection behaves like a job-queue worker: it has sent a blocking command such as BRPOP, or
   * two pops such as RPOP within its last `POLL_COMMANDS` commands.
   */
  get awaitsJobs(): boolean {
    return this.hasBlocked || this.#commandCount - this.#previousPop <= POLL_COMMANDS;
  }

  /**
   * Returns true if these writes should wait for an outage to end instead of failing, because they seem to
   * come from a job-queue worker. That is so if they include a pop, if the connection has popped before, or
   * if they look like a Celery worker recording a task.
   */
  waitsWith(writes: readonly Argv[], workers: BlockingWorkers): boolean {
    return this.#hasPopped || writes.some(isPop) || (workers.arePresent && mayBeTaskNote(writes));
  }

  /**
   * Guesses whether these commands come from a job-queue `worker` or from a `sender` of new jobs. Only a
   * worker may exceed a full storage quota.
   *
   * A connection that has just removed jobs may put back a limited number of bytes (`#creditBytes`). If the
   * commands do put jobs back, this method subtracts their size from that number.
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
   * Call this when a transaction has finished. If it has removed jobs from a queue, the connection may need
   * to put them back, even if the storage quota is full. So this method raises `#creditBytes`, the number of
   * bytes that the connection may requeue, in proportion to the jobs' size. An unknown size counts as
   * infinite.
   */
  noteResult({ dequeue, keys, transaction, removedBytes = Infinity }: Readonly<PendingTransaction>): void {
    if (dequeue === undefined) return;
    if (dequeue !== 'removed') this.notePop(keys);
    if (dequeue === 'asked') return;
    // Removing jobs lets a connection requeue `#creditBytes` bytes despite a full quota. Restart that count
    // if the previous removal was not recent, or if the connection has added elements since. Otherwise a rate
    // limiter that alternates ZREM and ZADD could save up enough bytes to enqueue a new job.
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
 * Tracks the connections that have sent a blocking pop, such as BRPOP, and counts the jobs that they
 * received. The count is shared, because a worker may pop a job on one connection and requeue it on another.
 *
 * Each database has two instances: one for the connections that have logged in as the user `worker`, and one
 * for all others.
 */
export class BlockingWorkers {
  readonly #clock: Clock;
  /** The open connections that have sent a blocking pop. Each signal aborts when its connection closes. */
  readonly #connections = new Set<AbortSignal>();
  #lastJobMs = -Infinity;
  #jobCount = 0;
  /**
   * When each connection was last refused the storage space that is reserved for putting popped jobs back. A
   * connection that asks for this space more often than jobs are popped is probably adding new jobs. So
   * `redeemJob` keeps refusing it until it has not asked for `SENDER_MS`.
   */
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
   * Call this when a write was rejected for lack of space. Returns true if the gateway may retry it in the
   * space that is reserved for job-queue workers.
   *
   * A worker must be able to put back a job that it has popped, but that write looks like any other. So the
   * gateway allows one retry for each job that a blocking pop, such as BRPOP, has delivered in this database.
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
