import { KIB, MIB } from '../base/limits.ts';
import { COMMAND_LIMITS } from '../evaluator/limits.ts';

/** The limits of the gateway. docs/redis-commands.md states them. */
export const GATEWAY_LIMITS = {
  databaseCount: 1_024,
  connectionsMax: 10_000,
  /** The maximum number of distinct keys on which clients can be blocked, over all connections. */
  blockedKeysMax: 10_000,
  lineBytesMax: 64 * KIB,
  /** The maximum size of one command, and of all commands that a connection has queued after MULTI. */
  commandBytesMax: 64 * MIB,
  commandBytesBeforeAuthMax: 16 * KIB,
  /** A client is disconnected if it has more than this many bytes of unread replies. */
  outputBytesMax: COMMAND_LIMITS.replyBytesMax,
  /** A subscriber is disconnected if it has more than this many bytes of unread messages. */
  unreadBytesMax: 32 * MIB,
  /**
   * PUBLISH in a script returns a subscriber count, so the gateway passes the counts along with the script.
   * Above this many subscribed channels, it passes only the counts of channels in the script's arguments.
   */
  countedChannelsMax: 256,
  /**
   * While a command runs, the gateway buffers up to this much further input from the connection. It then
   * stops reading the socket, and so can't notice a disconnect.
   */
  readAheadBytes: 8 * MIB,
  /** The maximum total size of the values that one transaction reads. */
  readBytesMax: 64 * MIB,
  /** The default memory limit for the buffered commands and replies of all connections together. */
  memoryBytes: 256 * MIB,
  /** The maximum total size of the collection pages that one transaction reads. */
  readPageBytesMax: 128 * MIB,
  /** The maximum number of keys that a single command may read, if the read need not be atomic. */
  bulkKeysMax: 250_000,
  cursorsMax: 10_000,
  script: { lua: { stepsMax: 10_000_000, memoryMib: 64 }, msMax: 1_000 },
  /**
   * The limits for a script that reads a lot of data, and for a transaction with many scripts. Both run in a
   * separate thread, so that they don't delay short scripts.
   */
  longScript: { lua: { stepsMax: 200_000_000, memoryMib: 256 }, msMax: 10_000 },
  /** The time limit for a script that uses more keys than the primary accepts in one write request. */
  bulkScriptMsMax: 60_000,
  /**
   * The time limit for the thread that runs large reads, such as HGETALL of a big hash. It can be generous,
   * because the thread runs no Lua, and the size of the collection bounds the work.
   */
  wholeRead: { msMax: 600_000 },
  /** Commands that run longer than this in the main thread are restarted in the thread for large reads. */
  mainThreadMsMax: 50,
  mainThreadScoreCache: { indexBytes: 2 * MIB, scoreBytes: MIB / 2, nameBytes: 2 * MIB },
  /**
   * At most this many pipelined scripts run as one transaction. A MULTI block with more scripts runs under
   * the `longScript` limits.
   */
  scriptsMax: 32,
  /** The maximum number of attempts for a transaction that keeps conflicting with concurrent writes. */
  attemptsMax: 200,
  /**
   * The maximum number of attempts for a script that locks keys on the primary, and so delays other writers.
   */
  lockedAttemptsMax: 20,
} as const;
