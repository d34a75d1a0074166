/**
 * Splits the unguarded keys of a bulk script (bulk-script.ts) into parts, one for each request. A part passes
 * to the main thread as one JSON string, because an object per key could stall it for seconds.
 */
import { COMMAND_LIMITS } from '../limits.ts';
import type { Bytes } from '../resp/reply.ts';
import type { Dependency, Rows, View } from '../view/view.ts';

export interface BulkKeys {
  readonly parts: readonly KeyPart[];
  /** The approximate total number of keys that the script used. */
  readonly keyCount: number;
  /**
   * True if the script only deletes keys, or changes collections without growing them. A non-atomic commit
   * then sends the deletes first. Normally they go last, so that a crash can't lose a moved value.
   */
  readonly onlyRemoves: boolean;
}

/** Keys that need the same conflict check. The script deletes all or none of them. */
export interface KeyPart {
  /** Undefined if the script has not read the keys, as in `SET k v` followed by `DEL k`. */
  readonly dependency: Dependency | undefined;
  readonly isDeleted: boolean;
  /** True if the script has created these keys before it deleted them (see `Effect`). */
  readonly isForced: boolean;
  /** The keys and their versions as JSON, which `keysIn` parses. */
  readonly json: string;
}

/**
 * A key and its version (log position). The version is present only if the script read the key and it
 * existed.
 */
export type KeyAtPosition = readonly [key: Bytes, position?: string];

/** None of `keys` may have a new value: a part carries no values, so the key would count as deleted. */
export function keyPartsOf(
  keys: Iterable<Bytes>,
  items: Rows['items'],
  { reads, writes }: Pick<View, 'reads' | 'writes'>,
): KeyPart[] {
  const withPosition = (key: Bytes): KeyAtPosition => {
    const item = reads.has(key) ? items.get(key) : undefined;
    return item === undefined ? [key] : [key, item.position];
  };
  const changeOf = (key: Bytes): 'none' | 'delete' | 'forced-delete' => {
    if (!writes.has(key)) return 'none';
    return reads.has(key) && items.get(key) !== undefined ? 'delete' : 'forced-delete';
  };
  const parts: KeyPart[] = [];
  for (const [dependency, dependent] of Map.groupBy(keys, (key) => reads.get(key))) {
    for (const [change, alike] of Map.groupBy(dependent, changeOf)) {
      const isForced = change === 'forced-delete';
      // A key that the script found missing has no row to delete.
      const isDeleted = change === 'delete' || (isForced && dependency === undefined);
      parts.push(...inParts({ dependency, isDeleted, isForced }, alike.map(withPosition)));
    }
  }
  return parts;
}

/** Returns the parts that delete the `existing` keys in any version, and check that the others are missing. */
export function deletePartsOf(existing: readonly Bytes[], missing: readonly Bytes[]): KeyPart[] {
  const kind = { dependency: 'existence', isForced: false } as const;
  return [
    ...inParts(
      { ...kind, isDeleted: true },
      existing.map((key) => [key, '*']),
    ),
    ...inParts(
      { ...kind, isDeleted: false },
      missing.map((key) => [key]),
    ),
  ];
}

export function keysIn({ json }: KeyPart): KeyAtPosition[] {
  return JSON.parse(json) as KeyAtPosition[];
}

function* inParts(kind: Omit<KeyPart, 'json'>, keys: readonly KeyAtPosition[]): Generator<KeyPart, void> {
  for (let start = 0; start < keys.length; start += COMMAND_LIMITS.partKeys) {
    yield { ...kind, json: JSON.stringify(keys.slice(start, start + COMMAND_LIMITS.partKeys)) };
  }
}
