import { KIB, MIB } from '../../base/limits.ts';
import { LEAF_BYTES_MAX } from '../protocol/redis-document.ts';

/**
 * The limits for Redis commands, on both the gateway and the primary. docs/redis/commands.md documents them.
 */
export const COMMAND_LIMITS = {
  databaseCount: 1_024,
  /** The total size of an evaluation's replies. */
  replyBytesMax: 64 * MIB,
  /** The pages that one XREAD or XREADGROUP reads. Entries take more space there than in a reply. */
  streamReadPageBytesMax: 96 * MIB,
  /** The default COUNT of XREADGROUP. Without it, reading a large backlog of small entries would time out. */
  groupReadCount: 200_000,
  /** An evaluation's memory for key names, written values and members, and published messages. */
  heldBytesMax: 192 * MIB,
  /** The keys that an evaluation reads or deletes. */
  keysMax: 750_000,
  /** The default limit for the stored size of a hash, set or sorted set. */
  collectionBytes: 64 * MIB,
  /** The default limit for a collection that can't be paged. Each change logs its whole value. */
  unpagedCollectionBytes: MIB,
  collectionMembersMax: 1_000_000,
  /** A paged list or stream may be large, because pushes and pops touch only its ends. */
  sequenceBytesMax: 1_024 * MIB,
  sequenceMembersMax: 10_000_000,
  /** The maximum size of a leaf. A collection is normally paged once it exceeds twice this size. */
  leafBytes: LEAF_BYTES_MAX,
  /**
   * Non-atomic bulk work reads or deletes this many keys per request, so that other clients are served in
   * between.
   */
  partKeys: 1_000,
  /**
   * The pages that one request fetches: up to 1 MiB of members. A commit normally also checks this many of
   * the pages that were uploaded in advance (see commit-plan.ts).
   */
  partPages: 64,
  /** The limits of a thread's `ScoreCache`. `scoreBytes` fits all scores of the largest sorted set. */
  scoreCache: { indexBytes: 4 * MIB, scoreBytes: 14 * MIB, nameBytes: 12 * MIB, lineBytes: 2 * MIB },
  patternBytesMax: KIB,
  scriptBytesMax: MIB,
  cachedScriptBytesMax: 16 * MIB,
} as const;
