import { KIB, MIB } from '../../../base/limits.ts';

/**
 * Limits for one evaluation batch: the gateway requests that the primary evaluates together. The primary
 * splits a batch that exceeds a limit. If a single request exceeds it, its gateway has to run the commands.
 */
export const REDIS_LIMITS = {
  callsMax: 64,
  /**
   * When the primary evaluates commands on a key, it also retries the commands (such as BRPOP) that are
   * blocked on that key. One batch includes at most this many blocked commands.
   */
  batchedWaitersMax: 128,
  /**
   * Gateways register their clients' blocked commands on the primary, where the commands wait for data. This
   * limits the memory of those commands for each access token.
   */
  registrationBytesPerTokenMax: 128 * MIB,
  scriptsMax: 256,
  /**
   * The primary runs a batch of commands again if another write changes their keys before the batch commits.
   * It makes at most this many attempts in total.
   */
  attemptsMax: 5,
  /** Limits the total size of the rows and collection pages that a batch reads. */
  readBytesMax: 4 * MIB,
  /**
   * Limits the total size of a batch's replies. The primary logs the replies, so that a retried request gets
   * the same reply. They must fit into one log record together with the batch's writes.
   */
  replyBytesMax: 128 * KIB,
  /** Limits the estimated memory that a batch's commands use, including the values that they write. */
  heldBytesMax: 4 * MIB,
  keysMax: 2_048,
  /**
   * A batch that exceeds one of these limits moves from the main thread to a worker thread, so that it does
   * not stall the primary's other requests.
   */
  mainThread: { commandBytesMax: 64 * KIB, readBytesMax: 128 * KIB, pagesMax: 32, msMax: 5 },
  mainThreadScoreCache: { indexBytes: 2 * MIB, scoreBytes: 64 * KIB, nameBytes: 256 * KIB },
  scriptThread: {
    lua: { stepsMax: 1_000_000, memoryMib: 64 },
    msMax: 100,
    countsWaits: true,
    heapMibMax: 128,
  },
  /**
   * The time and memory limits of the worker thread that runs expensive commands other than Lua scripts. It
   * gets more time than a script thread: a script may loop forever, but a command's work depends on the size
   * of its data, which is already limited.
   */
  commandThread: { msMax: 1_000, countsWaits: true, heapMibMax: 128 },
} as const;
