import { KIB, MIB } from '../../base/limits.ts';

/** The limits of one round. The primary splits a round that exceeds one, and declines a single call. */
export const REDIS_LIMITS = {
  callsMax: 64,
  /** A round takes up to this many places along that wait for its keys. */
  companionsMax: 128,
  /** This bounds the memory of all places of one token. */
  placeBytesPerTokenMax: 128 * MIB,
  scriptsMax: 256,
  /** A round is evaluated at most this often while others change its keys. */
  attemptsMax: 5,
  /** This bounds the rows and pages that a round reads. */
  readBytesMax: 4 * MIB,
  /** The replies go into the idempotency records, and those of one frame have to fit beside its operations. */
  replyBytesMax: 128 * KIB,
  /** This bounds what a round adds in memory, and the values and pages that it writes. */
  heldBytesMax: 4 * MIB,
  keysMax: 2_048,
  /** A round that goes beyond one of these limits moves from the main thread to another. */
  mainThread: { commandBytesMax: 64 * KIB, readBytesMax: 128 * KIB, pagesMax: 32, msMax: 5 },
  mainThreadScoreCache: { indexBytes: 2 * MIB, scoreBytes: 64 * KIB, nameBytes: 256 * KIB },
  scriptThread: {
    lua: { stepsMax: 1_000_000, memoryMib: 64 },
    msMax: 100,
    countsWaits: true,
    heapMibMax: 128,
  },
  /** This thread runs no Lua, and the limits above bound its work. */
  commandThread: { msMax: 1_000, countsWaits: true, heapMibMax: 128 },
} as const;
