/** Parses the JSON bodies of `/batch` and `/mget`. */
import { ShiplogError } from '../../base/errors.ts';
import {
  type DocumentShape,
  type JsonObject,
  checkFields,
  kindOf,
  parseJsonObject,
} from '../../protocol/json-document.ts';
import type { ByteRange } from '../../protocol/operation-codec.ts';
import type { BodyBounds } from '../request/body-bounds.ts';

/**
 * A body may have this many elements and fields for each key or operation that it may list. That is generous, so
 * that the error for a list that is slightly too long can give its length.
 */
const ENTRIES_PER_ITEM = 16;

/** Returns the shape of a body that lists at most `countMax` keys or operations. */
export function shapeOf(depthMax: number, countMax: number): DocumentShape {
  return {
    depthMax,
    entriesMax: ENTRIES_PER_ITEM * countMax,
    tooLarge: () =>
      new ShiplogError(
        'batch-too-large',
        `the body has far more JSON than a list of ${countMax} entries, which is the limit: send several requests`,
      ),
  };
}

export function boundsOf(bytesMax: number): BodyBounds {
  return {
    bytesMax,
    tooLarge: (got) =>
      new ShiplogError(
        'batch-too-large',
        `the body has ${got}, expected at most ${bytesMax} bytes: send several requests, or use POST /import`,
      ),
  };
}

/** @throws the errors of `parseJsonObject`. */
export function documentIn({ bytes, start, end }: ByteRange, shape: DocumentShape): JsonObject {
  return parseJsonObject(bytes.subarray(start, end), 'the body', shape);
}

/**
 * Returns the list that is the only field of a JSON body.
 * @throws ShiplogError `bad-request` or `batch-too-large`.
 */
export function listOf(
  document: JsonObject,
  name: string,
  countMax: number,
  example: string,
  mayBeEmpty = false,
): readonly unknown[] {
  checkFields(document, [name], 'the body');
  const list = document[name];
  if (!Array.isArray(list)) {
    throw new ShiplogError('bad-request', `${name} is ${kindOf(list)}, expected ${example}`);
  }
  if (list.length === 0 && !mayBeEmpty) {
    throw new ShiplogError('bad-request', `${name} is empty, expected ${example}`);
  }
  if (list.length > countMax) {
    throw new ShiplogError(
      'batch-too-large',
      `${name} has ${list.length} entries, expected at most ${countMax}: send several requests`,
    );
  }
  return list as readonly unknown[];
}

/**
 * Building paths such as `keys[3]` for errors is slow, so only an invalid list is checked again with them.
 * @throws the error of `check`.
 */
export function checkEach<Item>(
  list: readonly unknown[],
  name: string,
  check: (item: unknown, where: string) => Item,
): readonly Item[] {
  try {
    return list.map((item) => check(item, ''));
  } catch {
    return list.map((item, index) => check(item, `${name}[${index}]`));
  }
}
