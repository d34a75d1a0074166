import { KIB, MIB } from '../../../base/limits.ts';

/** A batch that exceeds a limit is split. A single call that exceeds one is declined. */
export const REDIS_LIMITS = {
  callsMax: 64,
  /** The blocked commands that may join one batch. */
  batchedWaitersMax: 128,
  /** The memory for each access token's blocked commands. */
  registrationBytesPerTokenMax: 128 * MIB,
  scriptsMax: 256,
  /** The attempts to commit a batch that keeps conflicting with other writes. */
  attemptsMax: 5,
  /** The rows and pages that a batch reads. */
  readBytesMax: 4 * MIB,
  /** A batch's replies must fit into one log record together with its writes. */
  replyBytesMax: 128 * KIB,
  /** The estimated memory of a batch's commands, including the values that they write. */
  heldBytesMax: 4 * MIB,
  keysMax: 2_048,
  /** A batch that exceeds one of these moves to a worker thread. */
  mainThread: { commandBytesMax: 64 * KIB, readBytesMax: 128 * KIB, pagesMax: 32, msMax: 5 },
  mainThreadScoreCache: { indexBytes: 2 * MIB, scoreBytes: 64 * KIB, nameBytes: 256 * KIB },
  scriptThread: {
    lua: { stepsMax: 1_000_000, memoryMib: 64 },
    msMax: 100,
    countsWaits: true,
    heapMibMax: 128,
  },
  /** Expensive commands get more time than scripts: their work is bounded by the size of their data. */
  commandThread: { msMax: 1_000, countsWaits: true, heapMibMax: 128 },
} as const;
