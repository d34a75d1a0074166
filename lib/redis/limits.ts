import { KIB, MIB } from '../base/limits.ts';
import { COMMAND_LIMITS } from '../evaluator/limits.ts';

/** The limits of the gateway. docs/redis-commands.md states them. */
export const GATEWAY_LIMITS = {
  databaseCount: 1_024,
  connectionsMax: 10_000,
  /** This bounds the different keys that all blocked commands wait for. */
  blockedKeysMax: 10_000,
  lineBytesMax: 64 * KIB,
  /** This bounds one command, and all that a connection has queued with MULTI. */
  commandBytesMax: 64 * MIB,
  commandBytesBeforeAuthMax: 16 * KIB,
  /** A connection is closed if more replies than this wait for its client. */
  outputBytesMax: COMMAND_LIMITS.replyBytesMax,
  /** A subscriber is closed if more messages than this wait for it. */
  unreadBytesMax: 32 * MIB,
  /** A script that may publish is told the subscribers of all channels while those are at most this many. */
  audienceChannelsMax: 256,
  /** While a command runs, a connection reads this far ahead. It can't see a hang-up behind more than that. */
  readAheadBytes: 8 * MIB,
  /** This bounds the values that one transaction reads. */
  readBytesMax: 64 * MIB,
  /** The default limit for the commands and replies of all connections together. */
  memoryBytes: 256 * MIB,
  /** This bounds the pages that one transaction reads. */
  readPageBytesMax: 128 * MIB,
  /** A lone command may read this many keys. It is not atomic then. */
  bulkKeysMax: 250_000,
  cursorsMax: 10_000,
  script: { lua: { stepsMax: 10_000_000, memoryMib: 64 }, msMax: 1_000 },
  /** These limits apply to a script that reads much, or a transaction of many scripts. It runs in a second thread. */
  longScript: { lua: { stepsMax: 200_000_000, memoryMib: 256 }, msMax: 10_000 },
  /** A script that has turned out to use more keys than a batch may run for this long. */
  bulkScriptMsMax: 60_000,
  /** The thread of whole reads runs no Lua, and the size of a collection bounds its work. */
  wholeRead: { msMax: 600_000 },
  /** Commands that take longer in the main thread start over in the thread of whole reads. */
  mainThreadMsMax: 50,
  mainThreadScoreCache: { indexBytes: 2 * MIB, scoreBytes: MIB / 2, nameBytes: 2 * MIB },
  /** A part of a pipeline has at most this many scripts, and a transaction with more counts as a long script. */
  scriptsMax: 32,
  /** A transaction is tried at most this often while others change its keys. */
  attemptsMax: 200,
  /** The same limit for a script that holds locks on the primary, for which other writers wait. */
  lockedAttemptsMax: 20,
} as const;
