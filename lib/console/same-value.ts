/**
 * A write can be conditional only on a key's position, which a renewed TTL changes too. So after a conflict, the
 * console checks whether the value is still the one that the user has seen.
 */
import { textOf } from '../client/calls/bytes.ts';
import { type Client, type Entry, PreconditionFailed } from '../client/index.ts';
import type { StoredValue } from './stored-value.ts';

export type StoredEntry = Entry<StoredValue>;

/** The key was deleted, or has expired, since the user has seen it. */
export class KeyGone extends Error {}

const ATTEMPTS_MAX = 10;

export async function readEntry(db: Client, key: string): Promise<StoredEntry | undefined> {
  const found = await db.entryBytes(key);
  return found && { ...found, key, value: textOf(found.value) ?? found.value };
}

/**
 * Calls `write`, which has to be conditional on the position of the entry that it gets.
 * @throws PreconditionFailed if the key has another value; KeyGone if it has none.
 */
export async function whileSameValue<Result>(
  db: Client,
  seen: StoredEntry,
  write: (entry: StoredEntry) => Promise<Result>,
): Promise<Result> {
  for (let entry = seen, attemptCount = 1; ; attemptCount += 1) {
    try {
      return await write(entry);
    } catch (error) {
      if (!(error instanceof PreconditionFailed) || attemptCount === ATTEMPTS_MAX) throw error;
      const present = await readEntry(db, seen.key);
      if (present === undefined) throw new KeyGone();
      if (!isSame(present.value, seen.value)) throw error;
      entry = present;
    }
  }
}

function isSame(one: StoredValue, other: StoredValue): boolean {
  if (typeof one === 'string' || typeof other === 'string') return one === other;
  return one.length === other.length && one.every((byte, index) => byte === other[index]);
}
