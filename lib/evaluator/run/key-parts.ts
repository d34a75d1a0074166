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
  /** True if no key has grown, so that the script can't have moved data from one key to another. */
  readonly onlyRemoves: boolean;
}

/**
 * The keys for one request. They all need the same kind of conflict check, and either all or none are
 * deleted.
 */
export interface KeyPart {
  /**
   * What must be unchanged about the keys at the commit. Undefined if the script overwrote and then deleted
   * them without reading them.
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

/** Groups keys into request-sized parts. Any of `keys` that is in `writes` is treated as deleted. */
export function keyPartsOf(
  keys: Iterable<Bytes>,
  items: Rows['items'],
  { reads, writes }: Pick<View, 'reads' | 'writes'>,
): KeyPart[] {
  const withPosition = (key: Bytes): KeyAtPosition => {
    const item = reads.has(key) ? items.get(key) : undefined;
    return item === undefined ? [key] : [key, item.position];
  };
  // A script may create a key and delete it again, which leaves nothing to write.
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
