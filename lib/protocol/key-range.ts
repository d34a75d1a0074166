/** Selects the keys of a listing. Keys are ordered by their UTF-8 bytes. */
export interface KeyRange {
  /** Only keys that start with this prefix are selected. */
  readonly prefix?: string;
  /** The inclusive lower bound, also in a reverse listing. */
  readonly from?: string;
  /** The exclusive upper bound. */
  readonly before?: string;
}

/** Selects one page of a listing. `after` is the last key of the previous page, in either direction. */
export interface PageRange extends KeyRange {
  readonly after?: string;
  readonly isReverse?: boolean;
  /**
   * Groups keys like directories, as in S3. With prefix `a/` and delimiter `/`, the keys `a/b/1` and `a/b/2`
   * are listed as the single entry `a/b/`.
   */
  readonly delimiter?: string;
}

/**
 * What a listing returns for each key. `key` is cheapest, because SQLite then reads only its index.
 * `position` adds the position of the last write. `type` adds the value's type and size to that, and `value`
 * the value.
 */
export type KeyDetail = 'key' | 'position' | 'type' | 'value';

/** With this request header, `GET /keys` proves that a page misses no key. Only a gateway's flush sends it. */
export const COMPLETE_HEADER = 'shiplog-complete';

/** A key range as two byte strings, which need not be valid UTF-8. */
export interface KeyBounds {
  /** The inclusive lower bound. */
  readonly low: Uint8Array;
  /** The exclusive upper bound. */
  readonly high: Uint8Array;
}

export function boundsOf({
  prefix = '',
  from = '',
  before,
  after,
  isReverse = false,
  delimiter,
}: PageRange): KeyBounds {
  const lows: Uint8Array[] = [Buffer.from(prefix), Buffer.from(from)];
  const highs: Uint8Array[] = [upperBoundOf(prefix), ...(before === undefined ? [] : [Buffer.from(before)])];
  if (after !== undefined && isReverse) highs.push(Buffer.from(after));
  if (after !== undefined && !isReverse) {
    const folded = foldedKey(after, prefix, delimiter);
    lows.push(folded === undefined ? Buffer.from(`${after}\0`) : upperBoundOf(folded));
  }
  return {
    low: lows.reduce((one, other) => (Buffer.compare(one, other) > 0 ? one : other)),
    high: highs.reduce((one, other) => (Buffer.compare(one, other) < 0 ? one : other)),
  };
}

/** Returns the range that holds only this key. */
export function rangeOfKey(key: string): KeyRange {
  return { from: key, before: `${key}\0` };
}

export function boundsOfKey(key: string): KeyBounds {
  return boundsOf(rangeOfKey(key));
}

/**
 * Returns the entry under which a listing with a `delimiter` groups this key, or undefined if it does not.
 */
export function foldedKey(key: string, prefix: string, delimiter: string | undefined): string | undefined {
  if (delimiter === undefined || !key.startsWith(prefix)) return undefined;
  const index = key.indexOf(delimiter, prefix.length);
  return index === -1 ? undefined : key.slice(0, index + delimiter.length);
}

/** Returns an exclusive upper bound for the keys that start with `text`. */
export function upperBoundOf(text: string): Buffer {
  return Buffer.concat([Buffer.from(text), NEVER_IN_UTF8]);
}

const NEVER_IN_UTF8 = Buffer.from([0xff]);
