/**
 * A Lua script may use more keys than fit into one request to the primary. This module splits the keys into
 * parts, one for each request.
 *
 * The script's thread passes each part's keys to the main thread as one JSON string. Passing an object for
 * each key could stall the main thread for seconds.
 */
import { COMMAND_LIMITS } from '../limits.ts';
import type { Bytes } from '../resp/reply.ts';
import type { Dependency, Rows, View } from '../view/view.ts';

/**
 * The keys that a Lua script has read or deleted, but that don't fit into the request that commits it. The
 * gateway sends them to the primary in separate requests, one for each part.
 */
export interface BulkKeys {
  readonly parts: readonly KeyPart[];
  /** The approximate total number of keys that the script used. */
  readonly keyCount: number;
  /**
   * True if each of the script's writes either deletes a key, or changes a collection without growing it. If
   * the script can't be committed atomically, its deletes are then sent first. For other scripts they are
   * sent last: such a script may have moved a deleted value to another key, and a crash in between would lose
   * it.
   */
  readonly onlyRemoves: boolean;
}

/**
 * Those keys of a large script that are sent in one request. Keys are grouped so that `dependency` and
 * `isDeleted` apply to every key of the part.
 */
export interface KeyPart {
  /**
   * What other clients must not have changed if the script is to commit: either anything about these keys (as
   * after GET), or only whether they exist (as after EXISTS). Undefined if the script does not depend on
   * their earlier state, as when it runs `SET k v` and then `DEL k`.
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
 * Splits a script's keys into parts that each fit in one request to the primary. Don't pass a key to which
 * the script has given a new value: this function treats every written key as deleted.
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
