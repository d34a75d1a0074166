/** Which keys a listing is of. Keys are ordered by their bytes, and a range is one stretch of that order. */
export interface KeyRange {
  /** Only keys that begin with it. */
  readonly prefix?: string;
  /** The first key that is meant; the same whatever the direction. */
  readonly from?: string;
  /** The first key that is not meant any more. */
  readonly before?: string;
}

/** Where a page begins: after the last key of the page before, in the direction of travel. */
export interface PageRange extends KeyRange {
  readonly after?: string;
  readonly isReverse?: boolean;
  /** Keys that go on with it behind the prefix are folded into one entry, which ends with it. */
  readonly delimiter?: string;
}

/**
 * What is told of a key. Keys alone stand side by side in their index; the rest stands wherever the key was
 * first written.
 */
export type KeyDetail = 'key' | 'position' | 'value';

/** UTF-8, or bytes that no UTF-8 text can hold: those stand behind or before all keys that begin alike. */
export interface KeyBounds {
  /** The first one that is meant. */
  readonly low: Uint8Array;
  /** The first one that is not. */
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
  const highs: Uint8Array[] = [behindAll(prefix), ...(before === undefined ? [] : [Buffer.from(before)])];
  if (after !== undefined && isReverse) highs.push(Buffer.from(after));
  if (after !== undefined && !isReverse) {
    const folded = foldedKey(after, prefix, delimiter);
    lows.push(folded === undefined ? Buffer.from(`${after}\0`) : behindAll(folded));
  }
  return {
    low: lows.reduce((one, other) => (Buffer.compare(one, other) > 0 ? one : other)),
    high: highs.reduce((one, other) => (Buffer.compare(one, other) < 0 ? one : other)),
  };
}

/** What a key is folded into; undefined where it stands for itself. */
export function foldedKey(key: string, prefix: string, delimiter: string | undefined): string | undefined {
  if (delimiter === undefined || !key.startsWith(prefix)) return undefined;
  const index = key.indexOf(delimiter, prefix.length);
  return index === -1 ? undefined : key.slice(0, index + delimiter.length);
}

/** Behind all keys that begin with `text`, and before all others that follow. */
export function behindAll(text: string): Buffer {
  return Buffer.concat([Buffer.from(text), NEVER_IN_UTF8]);
}

const NEVER_IN_UTF8 = Buffer.from([0xff]);
