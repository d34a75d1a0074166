/**
 * Groups keys into folders, which end at `/` or `:`.
 *
 * A node groups by one delimiter per request. This module groups the node's entries by the other delimiter,
 * and asks again until the page is full. Each further request uses the delimiter of the last folder, so that
 * the node skips the rest of that folder, however large it is.
 */
import type { KeysDocument, KeysOptions } from '../client/index.ts';
import type { ValueSummary } from '../protocol/value-summary.ts';

export const PAGE_ENTRIES = 100;

export type ListedKey = KeysDocument['keys'][number] & ValueSummary;

/** The answer of `GET /keys?types=true`. */
export interface TypedKeys extends KeysDocument {
  readonly keys: readonly ListedKey[];
}

export type ListKeys = (
  range: Pick<KeysOptions, 'prefix' | 'delimiter' | 'after' | 'limit'>,
) => Promise<TypedKeys>;

export interface FolderPage {
  readonly folders: readonly string[];
  readonly keys: readonly ListedKey[];
  /** The next page begins after this key or folder. It is undefined on the last page. */
  readonly next: string | undefined;
}

export interface PageRequest {
  readonly prefix: string;
  readonly after?: string | undefined;
  readonly entriesMax?: number;
}

export async function readFolderPage(list: ListKeys, request: PageRequest): Promise<FolderPage> {
  const { prefix, entriesMax = PAGE_ENTRIES } = request;
  const folders = new Set<string>();
  const keys: ListedKey[] = [];
  let { after } = request;
  for (;;) {
    const room = entriesMax - folders.size - keys.length;
    const delimiter = after?.endsWith(':') && after !== prefix ? ':' : '/';
    const page = await list({ prefix, delimiter, after, limit: Math.max(1, room) });
    const { prefixes = [] } = page;
    if (room === 0) {
      // This last request only finds out whether another page follows.
      const isLast = prefixes.length + page.keys.length === 0;
      return { folders: [...folders].sort(), keys, next: isLast ? undefined : after };
    }
    for (const name of prefixes) folders.add(subfolderOf(name, prefix)!);
    for (const entry of page.keys) {
      const folder = subfolderOf(entry.key, prefix);
      if (folder === undefined) keys.push(entry);
      else folders.add(folder);
    }
    if (page.next === undefined) return { folders: [...folders].sort(), keys, next: undefined };
    after = subfolderOf(page.next, prefix) ?? page.next;
  }
}

/** Returns the folder that holds a key: `a/b:` for `a/b:c`. */
export function folderOf(key: string): string {
  return key.slice(0, Math.max(key.lastIndexOf('/'), key.lastIndexOf(':')) + 1);
}

/** Returns the folder above a prefix: `a/` for `a/b:` and for `a/b`. */
export function parentOf(prefix: string): string {
  return folderOf(prefix.slice(0, -1));
}

/** Returns the first folder of a key after the prefix, or undefined if no delimiter follows the prefix. */
export function subfolderOf(key: string, prefix: string): string | undefined {
  const index = key.slice(prefix.length).search(/[/:]/);
  return index === -1 ? undefined : key.slice(0, prefix.length + index + 1);
}

/** Sorts prefixes, and drops each one that another covers. */
export function outermost(prefixes: readonly string[]): readonly string[] {
  const all = [...new Set(prefixes)];
  return all.filter((prefix) => !all.some((other) => other !== prefix && prefix.startsWith(other))).sort();
}
