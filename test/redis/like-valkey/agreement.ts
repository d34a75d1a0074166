/** Decides whether a gateway's reply is Valkey's. The bytes have to be equal, except where this file says otherwise. */
import { itemsOf } from '../wire.ts';
import { type Call, nameOf } from './calls.ts';

type Comparison = (own: string, valkeys: string) => boolean;

/** The servers run a command at different moments. The lifetimes of a round are much further apart than this. */
const CLOCK_TOLERANCE_SECONDS = 120;

const isEqual: Comparison = (own, valkeys) => own === valkeys;
const inAnyOrder = inGroupsOf(1);
const pairsInAnyOrder = inGroupsOf(2);
const isSamePending = itemByItem([isEqual, isEqual, isNear(1_000 * CLOCK_TOLERANCE_SECONDS)]);

const COMPARISONS: Readonly<Record<string, Comparison>> = {
  ttl: isNear(CLOCK_TOLERANCE_SECONDS),
  expiretime: isNear(CLOCK_TOLERANCE_SECONDS),
  pttl: isNear(1_000 * CLOCK_TOLERANCE_SECONDS),
  pexpiretime: isNear(1_000 * CLOCK_TOLERANCE_SECONDS),
  time: itemByItem([isNear(CLOCK_TOLERANCE_SECONDS), isNear(1_000_000)]),
  // The gateways have a replica, and Valkey has none.
  wait: isNear(1),
  keys: inAnyOrder,
  hrandfield: inAnyOrder,
  zrandmember: inAnyOrder,
  xinfo: (own, valkeys) => withoutFigures(own) === withoutFigures(valkeys),
  xpending: ofItems((own, valkeys) => own.every((item, index) => isSamePending(item, valkeys[index]!))),
  smembers: inAnyOrder,
  spop: inAnyOrder,
  srandmember: inAnyOrder,
  sunion: inAnyOrder,
  sinter: inAnyOrder,
  sdiff: inAnyOrder,
  scan: itemByItem([isEqual, inAnyOrder]),
  sscan: itemByItem([isEqual, inAnyOrder]),
  zscan: itemByItem([isEqual, pairsInAnyOrder]),
};

/** A hash keeps the order of its fields only while it has no pages. */
const COMPARISONS_WITH_PAGES: Readonly<Record<string, Comparison>> = {
  ...COMPARISONS,
  hkeys: inAnyOrder,
  hvals: inAnyOrder,
  hgetall: pairsInAnyOrder,
  hscan: itemByItem([isEqual, pairsInAnyOrder]),
};

export function comparisonFor(call: Call, hasPages: boolean): Comparison {
  const name = nameOf(call);
  const compare = comparisonOfContent(call, hasPages);
  if (name.startsWith('eval')) return (own, valkeys) => compare(saturated(own), saturated(valkeys));
  if (/^b?z/.test(name)) return (own, valkeys) => compare(withShortScores(own), withShortScores(valkeys));
  return compare;
}

/**
 * Leaves out the times, and the figures of XINFO that the manual lists as different. The recorded cases and
 * `groups.test.ts` cover the counts.
 */
function withoutFigures(reply: string): string {
  return reply
    .replaceAll(/(radix-tree-\w+|entries-added|entries-read|lag|idle|seen-time)\r\n(:-?\d+|\$-1|_)\r/g, '$1')
    .replaceAll(/(max-deleted-entry-id)\r\n\$\d+\r\n[\d-]+/g, '$1')
    .replaceAll(/(inactive\r\n):\d+|:\d{13}\b/g, '$1');
}

/** What becomes of a Lua number that is too large for an integer depends on the processor. */
function saturated(reply: string): string {
  return reply.replaceAll(`:${-(2n ** 63n)}`, `:${2n ** 63n - 1n}`);
}

/** Several texts of 17 digits stand for one double, and Valkey does not always choose the same one as JavaScript. */
function withShortScores(reply: string): string {
  return reply.replaceAll(/(,|\$\d+\r\n)(-?\d+\.\d+)\r\n/g, (item, header: string, score: string) => {
    if (score.replaceAll(/^[-0.]+|\./g, '').length < 17) return item;
    const shortest = String(Number(score));
    return header === ',' ? `,${shortest}\r\n` : `$${shortest.length}\r\n${shortest}\r\n`;
  });
}

function comparisonOfContent(call: Call, hasPages: boolean): Comparison {
  if (call.relayed !== undefined) return comparisonFor(call.relayed, hasPages);
  if (call.inner !== undefined) return itemByItem(call.inner.map((each) => comparisonFor(each, hasPages)));
  return (hasPages ? COMPARISONS_WITH_PAGES : COMPARISONS)[nameOf(call)] ?? isEqual;
}

/** A negative number is a code, such as that for a missing key, so it has to be equal. */
function isNear(tolerance: number): Comparison {
  const numberIn = (reply: string): number => Number(/^(?::|\$\d+\r\n)(\d+)\r\n$/.exec(reply)?.[1]);
  return (own, valkeys) =>
    own === valkeys || (own[0] === valkeys[0] && Math.abs(numberIn(own) - numberIn(valkeys)) <= tolerance);
}

function itemByItem(comparisons: readonly Comparison[]): Comparison {
  return ofItems((own, valkeys) =>
    own.every((item, index) => (comparisons[index] ?? isEqual)(item, valkeys[index]!)),
  );
}

function inGroupsOf(size: number): Comparison {
  const sorted = (items: readonly string[]): string =>
    Array.from({ length: items.length / size }, (_, index) =>
      items.slice(index * size, (index + 1) * size).join(''),
    )
      .sort()
      .join('');
  return ofItems((own, valkeys) => sorted(own) === sorted(valkeys));
}

/** Compares the items if both replies are aggregates of one type and length. */
function ofItems(compare: (own: readonly string[], valkeys: readonly string[]) => boolean): Comparison {
  const headerOf = (reply: string): string | undefined => /^[*~%]\d+\r\n/.exec(reply)?.[0];
  return (own, valkeys) => {
    if (own === valkeys) return true;
    const header = headerOf(own);
    return header !== undefined && header === headerOf(valkeys) && compare(itemsOf(own), itemsOf(valkeys));
  };
}
