import { KIB, MIB } from '../../base/limits.ts';

/**
 * Limits for one evaluation batch: the gateway requests that the primary evaluates together. The primary
 * splits a batch that exceeds a limit. If a single request exceeds it, its gateway has to run the commands.
 */
export const REDIS_LIMITS = {
  callsMax: 64,
  /**
   * A batch that uses a key also serves the commands (such as BRPOP) that are blocked on the key, up to this
   * many.
   */
  batchedWaitersMax: 128,
  /** Limits the memory of all blocked commands that are registered with one access token. */
  registrationBytesPerTokenMax: 128 * MIB,
  scriptsMax: 256,
  /** How often the primary evaluates a batch if concurrent writes keep changing its keys. */
  attemptsMax: 5,
  /** Limits the total size of the rows and collection pages that a batch reads. */
  readBytesMax: 4 * MIB,
  /**
   * Limits the total size of a batch's replies. Replies are stored in idempotency records, which must fit
   * into one log frame with the batch's writes.
   */
  replyBytesMax: 128 * KIB,
  /** Limits the data that a batch creates in memory, and the values and pages that it writes. */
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
  /** The worker thread for expensive commands. It runs no Lua, so the size limits above bound its work. */
  commandThread: { msMax: 1_000, countsWaits: true, heapMibMax: 128 },
} as const;
