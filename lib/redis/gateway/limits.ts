import { KIB, MIB } from '../../base/limits.ts';
import { COMMAND_LIMITS } from '../evaluator/limits.ts';

/** The limits of the gateway. docs/redis/commands.md states them. */
export const GATEWAY_LIMITS = {
  databaseCount: COMMAND_LIMITS.databaseCount,
  connectionsMax: 10_000,
  /** The maximum number of distinct keys on which clients can be blocked, over all connections. */
  blockedKeysMax: 10_000,
  /** The most channels in one command, such as SUBSCRIBE. Its work for each of them blocks the main thread. */
  commandChannelsMax: 100_000,
  commandPatternsMax: 10_000,
  lineBytesMax: 64 * KIB,
  /** The maximum size of one command, and of all commands that a connection has queued after MULTI. */
  commandBytesMax: 64 * MIB,
  commandBytesBeforeAuthMax: 16 * KIB,
  /** A client is disconnected if it has more than this many bytes of unread replies. */
  outputBytesMax: COMMAND_LIMITS.replyBytesMax,
  /** A subscriber is disconnected if it has more than this many bytes of unread messages. */
  unreadBytesMax: 32 * MIB,
  /**
   * A script is given the subscriber count of every channel, for PUBLISH. With more channels than this, it
   * gets only those that its arguments name.
   */
  countedChannelsMax: 256,
  /**
   * The input buffered behind a running command. Beyond it, reading stops, and a disconnect goes unnoticed.
   */
  readAheadBytes: 8 * MIB,
  /** The maximum total size of the values that one transaction reads. */
  readBytesMax: 64 * MIB,
  /** The default memory limit for the buffered commands and replies of all connections together. */
  memoryBytes: 256 * MIB,
  /** The maximum total size of the collection pages that one transaction reads. */
  readPageBytesMax: 128 * MIB,
  /** The most keys that a transaction without a script may read or delete. */
  bulkKeysMax: 250_000,
  cursorsMax: 10_000,
  script: { lua: { stepsMax: 10_000_000, memoryMib: 64 }, msMax: 1_000 },
  /** For the thread that runs scripts that read much data, and transactions with many scripts. */
  longScript: { lua: { stepsMax: 200_000_000, memoryMib: 256 }, msMax: 10_000 },
  /** The time limit for a script that uses more keys than the primary accepts in one write request. */
  bulkScriptMsMax: 60_000,
  /** For the thread that runs large reads. It runs no Lua, so the collection's size bounds the work. */
  wholeRead: { msMax: 600_000 },
  /** A transaction that blocks the main thread for this long starts over in a worker thread. */
  mainThreadMsMax: 50,
  mainThreadScoreCache: { indexBytes: 2 * MIB, scoreBytes: MIB / 2, nameBytes: 2 * MIB },
  /** The most scripts in one transaction of a pipeline. A MULTI block with more runs under `longScript`. */
  scriptsMax: 32,
  /** The most attempts for a transaction that keeps conflicting. */
  attemptsMax: 200,
  /**
   * The most attempts for a bulk commit that locks its keys. It is low, because locks block other writers.
   */
  lockedAttemptsMax: 20,
} as const;
