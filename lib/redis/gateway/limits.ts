import { KIB, MIB } from '../../base/limits.ts';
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
   * A Lua script may call PUBLISH, which returns the channel's number of subscribers. So the gateway counts
   * the subscribers of every channel before the script runs. If more than this many channels have
   * subscribers, it counts only for the channels that the script's arguments name.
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
  /**
   * A transaction on the main thread delays all other clients. If it still has commands to run after this
   * long, the gateway aborts it, and runs it again in a worker thread.
   */
  mainThreadMsMax: 50,
  mainThreadScoreCache: { indexBytes: 2 * MIB, scoreBytes: MIB / 2, nameBytes: 2 * MIB },
  /**
   * The gateway combines a client's pipelined commands into transactions, each with at most this many Lua
   * scripts. A MULTI block can't be split. If it has more scripts, it gets the higher time and memory limits
   * in `longScript`.
   */
  scriptsMax: 32,
  /** The maximum number of attempts for a transaction that keeps conflicting with concurrent writes. */
  attemptsMax: 200,
  /**
   * A script with too many keys for one write request locks its keys on the primary. It fails with TRYAGAIN
   * after this many conflicts. The limit is lower than `attemptsMax`, because the locks block other writers.
   */
  lockedAttemptsMax: 20,
} as const;
