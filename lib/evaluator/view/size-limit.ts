/** Bounds collections, because some commands read or write one whole. These functions are pure. */
import { LIMITS } from '../../base/limits.ts';
import { COMMAND_LIMITS } from '../limits.ts';
import type { Bytes } from '../resp/reply.ts';
import { SplitAndRetry } from '../resp/split-and-retry.ts';
import { type Rows, type View, mayHavePages } from './view.ts';
import { isHead, measure } from '../stored/page-refs.ts';
import { quotedKey, typeOf } from '../stored/stored-value.ts';

export class CollectionTooLarge extends SplitAndRetry {}

/** Says how much of its tightest limit a written collection uses. */
interface Usage {
  readonly key: Bytes;
  readonly value: Bytes;
  readonly share: number;
  readonly limit: string;
}

/** A decoded collection takes several times the memory of its stored form. @throws SplitAndRetry. */
export function checkDecodable({ items }: Rows): void {
  let bytes = 0;
  for (const item of items.values()) {
    if (item !== undefined && typeOf(item.value) !== 'string') bytes += item.value.length;
  }
  if (bytes <= LIMITS.valueBytesMax) return;
  throw new SplitAndRetry(
    `ERR nothing was written: the collections have more than ${LIMITS.valueBytesMax} bytes`,
  );
}

/** Returns true if both values are collections of one type, and the second is no larger. */
export function hasNotGrown(before: Bytes | undefined, after: Bytes): boolean {
  if (before === undefined || typeOf(after) === 'string' || typeOf(before) !== typeOf(after)) return false;
  return measure(after).bytes <= measure(before).bytes;
}

/**
 * Checks the collections that commands have written. One that is already too large may still shrink.
 * @param givenBytesMax by default, the limit is higher for a collection that may have pages.
 * @returns a warning for each collection that has used half of a limit.
 * @throws CollectionTooLarge.
 */
export function checkSizes(rows: Rows, writes: View['writes'], givenBytesMax: number | undefined): string[] {
  const warnings = [];
  for (const { key, value, share, limit } of usagesOf(rows, writes, givenBytesMax)) {
    if (share <= 0.5) continue;
    const collection = `the ${typeOf(value)} ${quotedKey(key)}`;
    if (share > 1 && !hasNotGrown(rows.items.get(key)?.value, value)) {
      throw new CollectionTooLarge(`ERR nothing was written: ${collection} would exceed ${limit}`);
    }
    warnings.push(`${collection} has passed half of ${limit}`);
  }
  return warnings;
}

function* usagesOf(
  { paging }: Rows,
  writes: View['writes'],
  givenBytesMax: number | undefined,
): Generator<Usage, void> {
  const { collectionBytes, unpagedCollectionBytes, collectionMembersMax } = COMMAND_LIMITS;
  for (const [key, item] of writes) {
    if (item === undefined || item.keepsValue || typeOf(item.value) === 'string') continue;
    const { value } = item;
    const { bytes, count = 0 } = measure(value);
    const isPageable = isHead(value) || mayHavePages(key, paging);
    const bytesMax = isPageable
      ? (givenBytesMax ?? collectionBytes)
      : Math.min(givenBytesMax ?? unpagedCollectionBytes, LIMITS.valueBytesMax);
    if (count / collectionMembersMax > bytes / bytesMax) {
      yield {
        key,
        value,
        share: count / collectionMembersMax,
        limit: `the limit of ${collectionMembersMax} members`,
      };
    } else {
      const remedy = isPageable ? '' : whyUnpaged(paging);
      yield {
        key,
        value,
        share: bytes / bytesMax,
        limit: `the limit of ${bytesMax} bytes (--collection-size)${remedy}`,
      };
    }
  }
}

function whyUnpaged(paging: Rows['paging']): string {
  return paging?.isAllowed === true
    ? '; larger collections need a shorter key in UTF-8'
    : '; larger collections begin with shiplog upgrade finish';
}
