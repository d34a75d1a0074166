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
 * A Lua script may read or delete more keys than fit in the request that commits it. These are the keys that
 * don't fit. They are split into `parts`, and the gateway sends each part in its own request.
 */
export interface BulkKeys {
  readonly parts: readonly KeyPart[];
  /** The approximate total number of keys that the script used. */
  readonly keyCount: number;
  /**
   * True if the script adds no data: it only deletes keys, or changes collections without growing them.
   *
   * This decides the order of the writes if they can't be committed atomically. Deletes are normally sent
   * last, so that a crash can't lose a value that the script moves to another key. If this flag is true, they
   * are sent first.
   */
  readonly onlyRemoves: boolean;
}

/**
 * A Lua script may use too many keys for one request to the primary, so the gateway sends them in chunks.
 * This is one chunk. All its keys need the same conflict check, and the script deletes all or none of them.
 */
export interface KeyPart {
  /**
   * Which concurrent changes to these keys keep the script from committing:
   * - `row`: any change. For example, the script has read them with GET.
   * - `existence`: only creating or deleting a key. For example, the script has tested them with EXISTS.
   * - undefined: none. For example, the script has only run `SET k v` and then `DEL k`.
   */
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

/**
 * A script may read or delete more keys than fit in one commit request. This function splits such keys into
 * chunks that each fit in one request to the primary. Don't pass a key to which the script has given a new
 * value: a chunk carries no values, so the key would be treated as deleted.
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
      for (let start = 0; start < alike.length; start += COMMAND_LIMITS.partKeys) {
        const slice = alike.slice(start, start + COMMAND_LIMITS.partKeys);
        parts.push({ dependency, isDeleted, isForced, json: JSON.stringify(slice.map(withPosition)) });
      }
    }
  }
  return parts;
}

export function keysIn({ json }: KeyPart): KeyAtPosition[] {
  return JSON.parse(json) as KeyAtPosition[];
}
