/**
 * The JSON response of `GET /usage?prefix=P&delimiter=D&limit=N`, which says what takes the space under a
 * prefix. Any node answers it, and the scope is `client-read`.
 *
 * - `prefix` defaults to all keys. A limited token must name a prefix within its own.
 * - `delimiter` ends a folder's name, and defaults to `/`.
 * - `limit` is the number of folders to list: 100 by default, and at most 1,000.
 *
 * The node reads every key under the prefix before it answers, and stops if the client leaves. It answers 503
 * `overloaded` while too many such calls run. Expired keys are left out.
 */
export interface UsageDocument {
  readonly prefix: string;
  readonly delimiter: string;
  /** All keys under the prefix: the sum of `folders`, `otherFolders` and `direct`. */
  readonly total: Usage;
  /** The folders with the most bytes, largest first. */
  readonly folders: readonly FolderUsage[];
  /** The folders beyond `limit`, and how many they are. */
  readonly otherFolders: Usage & { readonly count: number };
  /** The keys in no folder, which have no delimiter after the prefix. */
  readonly direct: Usage;
  /** The ten keys with the most bytes, largest first. */
  readonly largestKeys: readonly KeySize[];
}

export interface UsageRequest {
  readonly prefix: string;
  readonly delimiter: string;
  readonly limit: number;
}

export interface Usage {
  readonly keys: number;
  /** The bytes of keys and values. On disk, indexes and the log come on top. */
  readonly bytes: number;
  /** The part of `keys` that has no deadline. */
  readonly permanentKeys: number;
  /** The part of `bytes` that has no deadline. */
  readonly permanentBytes: number;
}

export interface FolderUsage extends Usage {
  /** The whole prefix of the folder's keys, which ends with the delimiter. */
  readonly prefix: string;
}

export interface KeySize {
  readonly key: string;
  /** The bytes of the key and its value. */
  readonly bytes: number;
}
