import { KIB, MIB } from '../base/limits.ts';
import { LEAF_BYTES_MAX } from '../protocol/redis-document.ts';

/**
 * The limits for Redis commands, on both the gateway and the primary. docs/redis-commands.md documents them.
 */
export const COMMAND_LIMITS = {
  /** The maximum total size of the replies of commands that are evaluated together. */
  replyBytesMax: 64 * MIB,
  /**
   * XREAD and XREADGROUP read at most this many bytes of stored pages. This is above the limit for replies,
   * because entries take more space in storage than in a reply.
   */
  streamReadPageBytesMax: 96 * MIB,
  /** The default COUNT of XREADGROUP. Without it, reading a large backlog of small entries would time out. */
  groupReadCount: 200_000,
  /** The memory limit for the keys, values, members and messages that one call of `evaluate` adds. */
  heldBytesMax: 192 * MIB,
  /** The maximum number of keys that one call of `evaluate` may read or delete. */
  keysMax: 750_000,
  /** The default limit for the stored size of a hash, set or sorted set. */
  collectionBytes: 64 * MIB,
  /**
   * The default size limit for a collection that can't be split into pages. It is low because each change
   * writes the whole value to the log.
   */
  unpagedCollectionBytes: MIB,
  collectionMembersMax: 1_000_000,
  /**
   * The limits for a list or stream that can be split into pages. They are high because pushes and pops touch
   * only the ends.
   */
  sequenceBytesMax: 1_024 * MIB,
  sequenceMembersMax: 10_000_000,
  /**
   * The maximum size of a leaf page. A collection of up to twice this size is normally stored as a single
   * value.
   */
  leafBytes: LEAF_BYTES_MAX,
  /**
   * Non-atomic bulk work reads or deletes this many keys per request, so that other clients are served in
   * between.
   */
  partKeys: 1_000,
  /**
   * When many pages of a large collection are fetched or checked, one request covers this many of them. That
   * is up to 1 MiB of leaf pages.
   */
  partPages: 64,
  /**
   * The sizes of each thread's cache of decoded sorted sets. `scoreBytes` fits the scores of the largest
   * allowed set.
   */
  scoreCache: { indexBytes: 4 * MIB, scoreBytes: 14 * MIB, nameBytes: 12 * MIB, lineBytes: 2 * MIB },
  patternBytesMax: KIB,
  scriptBytesMax: MIB,
  cachedScriptBytesMax: 16 * MIB,
} as const;
