import { KIB, MIB } from '../../base/limits.ts';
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
  /**
   * Limits the memory that the commands in one `evaluate` call may use. It counts the names of the keys that
   * they access, the values and members that they write, and the messages that they publish.
   */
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
   * A large collection is split into pages. This is the maximum size of a page that holds members (a leaf).
   * A collection is normally split only once it is more than twice this size.
   */
  leafBytes: LEAF_BYTES_MAX,
  /**
   * Non-atomic bulk work reads or deletes this many keys per request, so that other clients are served in
   * between.
   */
  partKeys: 1_000,
  /**
   * A large collection is stored in pages. One request fetches at most this many, which is up to 1 MiB of
   * members. It is also how many pages a commit normally checks for existence if they were uploaded in
   * advance (see commit-plan.ts).
   */
  partPages: 64,
  /**
   * The memory limits of a thread's cache of sorted sets. In order, they apply to index pages, scores, member
   * names, and recently written members in their stored format. `scoreBytes` is enough for all scores of a
   * sorted set of the maximum size.
   */
  scoreCache: { indexBytes: 4 * MIB, scoreBytes: 14 * MIB, nameBytes: 12 * MIB, lineBytes: 2 * MIB },
  patternBytesMax: KIB,
  scriptBytesMax: MIB,
  cachedScriptBytesMax: 16 * MIB,
} as const;
