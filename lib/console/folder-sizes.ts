/** Measures the folders that the list of keys shows, which end at `/` or `:`. */
import type { FolderUsage, KeySize, Usage, UsageDocument } from '../protocol/usage-document.ts';
import { subfolderOf } from './folders.ts';

export interface FolderSizes {
  readonly total: Usage;
  /** The largest folders, largest first. */
  readonly folders: readonly FolderUsage[];
  readonly largestKeys: readonly KeySize[];
}

/** Asks the node, which reads every key under the prefix. */
export type Scan = (prefix: string, delimiter: string) => Promise<UsageDocument>;

const FOLDERS_MAX = 100;
const KEYS_MAX = 10;

/**
 * Measures the subfolders of `prefix`. A scan groups keys by only one delimiter, so this function scans by
 * `/` first. It scans again by `:` if the folders found so far don't account for all keys.
 */
export async function measureFolder(scan: Scan, prefix: string): Promise<FolderSizes> {
  const ownFoldersIn = ({ folders }: UsageDocument): FolderUsage[] =>
    folders.filter((folder) => subfolderOf(folder.prefix, prefix) === folder.prefix);
  const bySlash = await scan(prefix, '/');
  const { total, largestKeys } = bySlash;
  const folders = ownFoldersIn(bySlash);
  if (sumOf(folders).keys < total.keys) folders.push(...ownFoldersIn(await scan(prefix, ':')));
  return { total, folders: largest(folders, FOLDERS_MAX), largestKeys };
}

/** Measures the prefixes of a search or a limited token, which stand in as its folders. */
export async function measurePrefixes(scan: Scan, prefixes: readonly string[]): Promise<FolderSizes> {
  const scans: UsageDocument[] = [];
  // A node runs only a few scans at a time.
  for (const prefix of prefixes) scans.push(await scan(prefix, '/'));
  const folders = scans.map(({ prefix, total }) => ({ prefix, ...total }));
  const keys = scans.flatMap(({ largestKeys }) => largestKeys);
  return {
    total: sumOf(folders),
    folders: largest(folders, FOLDERS_MAX),
    largestKeys: largest(keys, KEYS_MAX),
  };
}

/** Returns what is in none of the listed folders. Writes between two scans can't make it negative. */
export function restOf({ total, folders }: FolderSizes): Usage {
  const listed = sumOf(folders);
  return usageWith((name) => Math.max(0, total[name] - listed[name]));
}

function sumOf(parts: readonly Usage[]): Usage {
  return usageWith((name) => parts.reduce((sum, part) => sum + part[name], 0));
}

function usageWith(count: (name: keyof Usage) => number): Usage {
  return {
    keys: count('keys'),
    bytes: count('bytes'),
    permanentKeys: count('permanentKeys'),
    permanentBytes: count('permanentBytes'),
  };
}

function largest<Item extends { readonly bytes: number }>(items: readonly Item[], count: number): Item[] {
  return items.toSorted((one, other) => other.bytes - one.bytes).slice(0, count);
}
