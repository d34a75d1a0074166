/**
 * Packs the keys of a large script into parts, of which each becomes one request. A part holds its keys as one string,
 * because the main thread would stall for seconds if it received hundreds of thousands of objects.
 */
import { COMMAND_LIMITS } from '../limits.ts';
import type { Bytes } from '../resp/reply.ts';
import type { Dependency, Rows, View } from '../view/view.ts';

/** The keys of a script that the last batch of its commit has no room for. */
export interface BulkKeys {
  readonly parts: readonly KeyPart[];
  /** About how many keys the script has used in all. */
  readonly keyCount: number;
  /** True if no key has grown, so that the script can't have moved data from one key to another. */
  readonly onlyRemoves: boolean;
}

/** Keys that the script has all used in the same way. */
export interface KeyPart {
  /** This is undefined for keys that the script has overwritten before it deleted them. */
  readonly dependency: Dependency | undefined;
  readonly isDeleted: boolean;
  /** `keysIn` parses this text. */
  readonly json: string;
}

/** A key has a position if the script has read it, and it existed. */
export type KeyAtPosition = readonly [key: Bytes, position?: string];

/** Sorts keys into parts. A key that is in `writes` counts as deleted. */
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
