/** Compares what the workloads observed on two releases. A lower cost is no difference. */
import type { Observation } from './observe.ts';
import type { TableCosts } from './table-costs.ts';

export interface Difference {
  /** Says what differs. It has no measured figure, so it is the same in every run. */
  readonly name: string;
  readonly detail: string;
  /** The later cost, if a cost has risen. */
  readonly cost?: number;
}

/** Each entry has a bound, so that it can't hide a further regression: the highest cost, or the exact replies. */
export type IntendedDifference = { readonly name: string; readonly reason: string } & (
  | { readonly costMax: number }
  | { readonly detail: string }
);

/** Log records contain positions and ids, whose lengths vary between runs. */
const LOGGED_BYTES_FACTOR = 1.1;
/** The primary may log a record of its own during a call, even during a read. */
const LOGGED_BYTES_SLACK = 64;
/** Processor time varies with the machine's load, so only a change of magnitude counts. */
const LISTING_FACTOR = 4;
const LISTING_SLACK_MS = 100;
const SNAPSHOT_FACTOR = 1.1;

export function differencesBetween(
  earlier: readonly Observation[],
  later: readonly Observation[],
): readonly Difference[] {
  const laterCalls = Map.groupBy(later, ({ subject }) => subject);
  return [...Map.groupBy(earlier, ({ subject }) => subject)].flatMap(([subject, before]) => {
    const after = laterCalls.get(subject);
    // Only a call that has waited is observed after the outage. Its outcome in the outage differs already.
    if (after === undefined) return [];
    return [compareResults, compareRequests, compareLoggedBytes]
      .flatMap((compare) => compare(before, after) ?? [])
      .map((difference) => ({ ...difference, name: `${subject}: ${difference.name}` }));
  });
}

export function tableDifferences(was: TableCosts, is: TableCosts): readonly Difference[] {
  const differences = [];
  if (is.listingMs > LISTING_FACTOR * was.listingMs + LISTING_SLACK_MS) {
    const detail = `${was.listingMs} ms became ${is.listingMs}`;
    differences.push({
      name: 'table / list folders beside expiring keys: more processor time',
      detail,
      cost: is.listingMs,
    });
  }
  if (is.snapshotBytes > SNAPSHOT_FACTOR * was.snapshotBytes) {
    const detail = `${was.snapshotBytes} bytes became ${is.snapshotBytes}`;
    differences.push({ name: 'table / snapshot after overwrites: larger', detail, cost: is.snapshotBytes });
  }
  return differences;
}

/** Returns a line for each difference that is not intended or exceeds its bound, and for each missing intended one. */
export function mismatches(found: readonly Difference[], intended: readonly IntendedDifference[]): string[] {
  const unintended = found.filter((difference) => !intended.some((each) => covers(each, difference)));
  const missing = intended.filter(({ name }) => !found.some((each) => each.name === name));
  return [
    ...unintended.map(({ name, detail }) => `${name} (${detail})`),
    ...missing.map(({ name }) => `${name} (listed as intended, but does not occur)`),
  ];
}

function covers(intended: IntendedDifference, { name, detail, cost = Infinity }: Difference): boolean {
  return (
    intended.name === name && ('costMax' in intended ? cost <= intended.costMax : detail === intended.detail)
  );
}

type Calls = readonly Observation[];

function compareResults(before: Calls, after: Calls): Difference | undefined {
  for (const [index, was] of before.entries()) {
    const is = after[index]!;
    const detail = `"${was.replies}" became "${is.replies}"`;
    if (was.outcome !== is.outcome) return { name: `${was.outcome} -> ${is.outcome}`, detail };
    if (was.replies !== is.replies) return { name: 'other replies', detail };
  }
  return undefined;
}

/** A gateway also sends requests on timers. They coincide with few calls, so they don't move the median. */
function compareRequests(before: Calls, after: Calls): Difference | undefined {
  const medianOf = (calls: Calls): number =>
    calls.map(({ cost }) => cost?.requests ?? 0).sort((a, b) => a - b)[Math.floor(calls.length / 2)]!;
  const [was, is] = [medianOf(before), medianOf(after)];
  return is > was ? { name: 'more requests', detail: `${was} per call became ${is}`, cost: is } : undefined;
}

/** The mean includes the occasional call that rewrites a whole page of a collection. */
function compareLoggedBytes(before: Calls, after: Calls): Difference | undefined {
  const meanOf = (calls: Calls): number =>
    Math.round(calls.reduce((sum, { cost }) => sum + (cost?.loggedBytes ?? 0), 0) / calls.length);
  const [was, is] = [meanOf(before), meanOf(after)];
  if (is <= LOGGED_BYTES_FACTOR * was + LOGGED_BYTES_SLACK) return undefined;
  return { name: 'more logged bytes', detail: `${was} per call became ${is}`, cost: is };
}
