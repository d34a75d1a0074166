import { KIB, MIB } from '../base/limits.ts';
import { LEAF_BYTES_MAX } from '../protocol/redis-document.ts';

/** The limits of Redis commands, wherever they run. docs/redis-commands.md states them. */
export const COMMAND_LIMITS = {
  /** This bounds the replies of one evaluation. */
  replyBytesMax: 64 * MIB,
  /** XREAD and XREADGROUP stop at this size of pages. Entries are larger in pages than in a reply. */
  streamReadPageBytesMax: 96 * MIB,
  /** The default COUNT of XREADGROUP. A backlog of small entries would otherwise outlast the command's timeout. */
  groupReadCount: 200_000,
  /** This bounds the memory for what one evaluation adds: keys, values, members and messages. */
  heldBytesMax: 192 * MIB,
  /** This bounds the keys that one evaluation reads or deletes. */
  keysMax: 750_000,
  /** The default limit for the stored form of a hash, set or sorted set. */
  collectionBytes: 64 * MIB,
  /** The same for a collection that can't have pages, of which each change logs the whole value. */
  unpagedCollectionBytes: MIB,
  collectionMembersMax: 1_000_000,
  /** The limits of a list or stream that may have pages. No command has to read one whole. */
  sequenceBytesMax: 1_024 * MIB,
  sequenceMembersMax: 10_000_000,
  /** The size that a page of members may reach. A collection of up to twice this size stays one value. */
  leafBytes: LEAF_BYTES_MAX,
  /** Work that need not be atomic reads or deletes this many keys in one request, so that other clients come between. */
  partKeys: 1_000,
  /** The same for the pages of a collection. This many leaves have up to 1 MiB. */
  partPages: 64,
  /** The cache of sorted sets in each thread that evaluates commands. It holds the scores of the largest set. */
  scoreCache: { indexBytes: 4 * MIB, scoreBytes: 14 * MIB, nameBytes: 12 * MIB, lineBytes: 2 * MIB },
  patternBytesMax: KIB,
  scriptBytesMax: MIB,
  cachedScriptBytesMax: 16 * MIB,
} as const;
