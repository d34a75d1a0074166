/**
 * Splits the keys of a large script into parts, each of which becomes one request to the store. A part holds
 * its keys as one JSON string, because receiving hundreds of thousands of objects would stall the main thread
 * for seconds.
 */
import { COMMAND_LIMITS } from '../limits.ts';
import type { Bytes } from '../resp/reply.ts';
import type { Dependency, Rows, View } from '../view/view.ts';

/**
 * The keys of a script that exceed the store's limit on keys per write request. They are sent separately from
 * the request that commits the script.
 */
export interface BulkKeys {
  readonly parts: readonly KeyPart[];
  /** The approximate total number of keys that the script used. */
  readonly keyCount: number;
  /**
   * True if the script only removes data: each key that it writes is deleted, or is a collection that has not
   * grown. The script then can't have moved data out of the deleted keys, so a non-atomic commit may safely
   * delete them first.
   */
  readonly onlyRemoves: boolean;
}

/**
 * The keys for one request. They all need the same kind of conflict check, and either all or none are
 * deleted.
 */
export interface KeyPart {
  /**
   * The conflict check for these keys: whether their whole rows, or only their existence, must be unchanged
   * at the commit. Undefined if no check is needed, because the script set and then deleted them without a
   * read.
   */
  readonly dependency: Dependency | undefined;
  readonly isDeleted: boolean;
  /** The keys and their versions as JSON, which `keysIn` parses. */
  readonly json: string;
}

/**
 * A key and its version (log position). The version is present only if the script read the key and it
 * existed.
 */
export type KeyAtPosition = readonly [key: Bytes, position?: string];

/**
 * Groups keys into parts that each fit in one request. Pass only keys that the script has read or deleted: a
 * key with an entry in `writes` is assumed to be deleted.
 */
export function keyPartsOf(
  keys: Iterable<Bytes>,
  items: Rows['items'],
  { reads, writes }: Pick<View, 'reads' | 'writes'>,
): KeyPart[] {
  const withPosition = (key: Bytes): KeyAtPosition => {
    const item = reads.has(key) ? items.get(key) : undefined;
    return item === undefined ? [key] : [key, item.position];
  };
  // No delete is needed for a key that the script found absent, then created, and then deleted again.
  const needsDelete = (key: Bytes): boolean =>
    writes.has(key) && (!reads.has(key) || items.get(key) !== undefined);
  const parts: KeyPart[] = [];
  for (const [dependency, dependent] of Map.groupBy(keys, (key) => reads.get(key))) {
    for (const [isDeleted, alike] of Map.groupBy(dependent, needsDelete)) {
      for (let start = 0; start < alike.length; start += COMMAND_LIMITS.partKeys) {
        const slice = alike.slice(start, start + COMMAND_LIMITS.partKeys);
        parts.push({ dependency, isDeleted, json: JSON.stringify(slice.map(withPosition)) });
      }
    }
  }
  return parts;
}

export function keysIn({ json }: KeyPart): KeyAtPosition[] {
  return JSON.parse(json) as KeyAtPosition[];
}
