/** The stored keys that a gateway's watch must cover. These functions are pure. */
import { KIB } from '../../../base/limits.ts';
import { Glob } from '../../evaluator/commands/glob.ts';
import type { Bytes } from '../../evaluator/resp/reply.ts';
import { KeyLayout } from '../../evaluator/stored/key-layout.ts';
import type { SubscriptionKind } from './subscriber.ts';

export interface WatchedRange {
  readonly kind: 'key' | 'prefix';
  readonly text: string;
}

/** What one subscription needs on keyspace channels (`K`) or on keyevent channels (`E`). */
export interface EventRange extends WatchedRange {
  readonly flag: 'K' | 'E';
}

const CHANNEL_STARTS = [
  ['K', '__keyspace@'],
  ['E', '__keyevent@'],
] as const;
/** These leave room for the token's prefixes, within what nodes and proxies take in a URL. */
const RANGES_MAX = 48;
const URL_BYTES_MAX = 4 * KIB;

/** Returns ranges that hold every key whose events can match a channel or a pattern. */
export function eventRangesOf(gatewayPrefix: string, kind: SubscriptionKind, name: Bytes): EventRange[] {
  if (kind === 'shard') return [];
  const literal = kind === 'channel' ? name : new Glob(name).prefix;
  const isExact = literal === name;
  return CHANNEL_STARTS.flatMap(([flag, start]): EventRange[] => {
    if (!start.startsWith(literal.slice(0, start.length))) return [];
    const rest = literal.slice(start.length);
    const [, database, key = ''] = /^(\d{1,10})__:(.*)$/s.exec(rest) ?? [];
    if (database === undefined) {
      const [, digits] = /^(\d*)_{0,2}$/.exec(rest) ?? [];
      if (isExact || digits === undefined) return [];
      const starts = digits === '' ? '0123456789'.split('') : [digits];
      return starts.map((each) => ({ flag, kind: 'prefix', text: gatewayPrefix + each }));
    }
    const layout = new KeyLayout(`${gatewayPrefix}${database}/`);
    if (flag === 'E') return [{ flag, kind: 'prefix', text: layout.prefix }];
    return layout.isOrdinary(key)
      ? [{ flag, kind: isExact ? 'key' : 'prefix', text: layout.storedKey(key) }]
      : [];
  });
}

export function covers(outer: WatchedRange, inner: WatchedRange): boolean {
  if (outer.kind === 'prefix') return inner.text.startsWith(outer.text);
  return inner.kind === 'key' && inner.text === outer.text;
}

export function coversAll(outer: readonly WatchedRange[], inner: readonly WatchedRange[]): boolean {
  return inner.every((range) => outer.some((each) => covers(each, range)));
}

/** Returns few enough ranges for one watch, sorted, by shortening the given ones as far as needed. */
export function fitted(ranges: readonly WatchedRange[], countMax = RANGES_MAX): readonly WatchedRange[] {
  let fewer = withoutNested(ranges);
  let length = fewer.reduce((max, { text }) => Math.max(max, text.length), 0);
  while (length > 1 && (fewer.length > countMax || urlBytesOf(fewer) > URL_BYTES_MAX)) {
    const lengthMax = (length -= Math.ceil(length / 16));
    fewer = withoutNested(fewer.map((range) => shortened(range, lengthMax)));
  }
  return fewer;
}

/** Returns the parts of the ranges that lie under a token's prefixes. */
export function within(
  ranges: readonly WatchedRange[],
  prefixes: readonly string[],
): readonly WatchedRange[] {
  const allowed = prefixes.map((text) => ({ kind: 'prefix', text }) as const);
  return withoutNested([
    ...ranges.filter((range) => allowed.some((each) => covers(each, range))),
    ...allowed.filter((each) => ranges.some((range) => covers(range, each))),
  ]);
}

function withoutNested(ranges: readonly WatchedRange[]): readonly WatchedRange[] {
  const outermost: WatchedRange[] = [];
  const sorted = ranges.toSorted((one, other) => (one.text < other.text || covers(one, other) ? -1 : 1));
  for (const { kind, text } of sorted) {
    const last = outermost.at(-1);
    if (last === undefined || !covers(last, { kind, text })) outermost.push({ kind, text });
  }
  return outermost;
}

function shortened(range: WatchedRange, lengthMax: number): WatchedRange {
  if (range.text.length <= lengthMax) return range;
  const text = range.text.slice(0, lengthMax);
  return { kind: 'prefix', text: text.isWellFormed() ? text : text.slice(0, -1) };
}

function urlBytesOf(ranges: readonly WatchedRange[]): number {
  return ranges.reduce((sum, { text }) => sum + encodeURIComponent(text).length, 0);
}
