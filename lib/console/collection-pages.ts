/** Copies the pages of a large collection before a delete, because the primary soon sweeps them. */
import { textOf } from '../client/calls/bytes.ts';
import type { Client } from '../client/index.ts';
import { measureRoot } from '../redis/protocol/collection-preview.ts';
import { beginsLikeRoot, pageKeyOf, validIndexIn } from '../protocol/pages.ts';
import type { StoredValue } from './stored-value.ts';

export interface PageCopy {
  readonly set: string;
  readonly value: string;
}

/** One batch has to put all pages back, together with their root. */
const COPIED_BYTES_MAX = 8 * 1024 * 1024;
const COPIED_PAGES_MAX = 10_000;
const PAGES_PER_READ = 1_000;

/** Returns no pages for a value that has none, and undefined if they are too large or one is missing. */
export async function copyPages(
  db: Client,
  key: string,
  value: StoredValue,
): Promise<readonly PageCopy[] | undefined> {
  if (typeof value !== 'string' || !beginsLikeRoot(value)) return [];
  if ((measureRoot(value)?.bytes ?? Infinity) > COPIED_BYTES_MAX) return undefined;
  const copies: PageCopy[] = [];
  const unread = [...pageKeysIn(key, value)];
  while (unread.length > 0) {
    if (copies.length + unread.length > COPIED_PAGES_MAX) return undefined;
    const pageKeys = unread.splice(0, PAGES_PER_READ);
    for (const [index, entry] of (await db.entriesBytes(pageKeys)).entries()) {
      const page = entry && textOf(entry.value);
      if (page === undefined) return undefined;
      copies.push({ set: pageKeys[index]!, value: page });
      unread.push(...pageKeysIn(key, page));
    }
  }
  return copies;
}

function pageKeysIn(key: string, value: string): readonly string[] {
  return validIndexIn(value)?.entries.map(([id]) => pageKeyOf(key, id)) ?? [];
}
