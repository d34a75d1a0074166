/** Judges whether a group of clients gets as many answers after a fault as before it. */
import type { Finding } from '../checks/history-check.ts';
import { loadDivisorOf } from './slowness.ts';

/** The rate before a fault is the mean over this time. */
export const BASELINE_MS = 2_000;
/** A window with enough answers must end this soon after the fault. */
export const RECOVERY_MS_MAX = 10_000;
const WINDOW_MS = 1_000;
/** On a busy machine, a healthy rate swings widely from second to second. A collapse leaves almost no answers. */
const RATE_SHARE_MIN = 0.5;
/** This is half of a crowd's calls. Below it, the machine was too busy before the fault, and the rate is noise. */
const BASELINE_PER_SECOND_MIN = 25;

/** A call that was acknowledged before its client gave up. */
export interface Answer {
  readonly sentMs: number;
  readonly answeredMs: number;
}

export interface Recovery {
  readonly group: string;
  readonly beforePerSecond: number;
  /** False if the rate before the fault was too low to compare with. */
  readonly isJudged: boolean;
  /** The rate in the best window after the fault. */
  readonly afterPerSecond: number;
  /** The time from the fault's end to the end of the first window with enough answers, if there is one. */
  readonly recoveryMs: number | undefined;
}

export function recoveryOf(
  group: string,
  answers: readonly Answer[],
  { strikeMs, mendMs }: { readonly strikeMs: number; readonly mendMs: number },
  slowness = 1,
): Recovery {
  const before = answers.filter(
    ({ answeredMs }) => answeredMs > strikeMs - BASELINE_MS && answeredMs <= strikeMs,
  );
  const beforePerSecond = perSecond(before.length, BASELINE_MS);
  // The calls that waited through the fault are answered in one burst, which says nothing about the rate.
  const timesMs = answers
    .filter(({ sentMs }) => sentMs >= mendMs)
    .map(({ answeredMs }) => answeredMs - mendMs)
    .filter((timeMs) => timeMs <= RECOVERY_MS_MAX)
    .toSorted((one, other) => one - other);
  let afterPerSecond = 0;
  let recoveryMs: number | undefined;
  let first = 0;
  for (const [last, timeMs] of timesMs.entries()) {
    while (timesMs[first]! <= timeMs - WINDOW_MS) first += 1;
    afterPerSecond = Math.max(afterPerSecond, perSecond(last - first + 1, WINDOW_MS));
    if (afterPerSecond >= RATE_SHARE_MIN * beforePerSecond) recoveryMs ??= timeMs;
  }
  const isJudged = beforePerSecond >= BASELINE_PER_SECOND_MIN / loadDivisorOf(slowness);
  return { group, beforePerSecond, isJudged, afterPerSecond, recoveryMs };
}

/** Returns true while the group has a rate to reach, and has not reached it. */
export function isPending(recovery: Recovery): boolean {
  return recovery.isJudged && recovery.recoveryMs === undefined;
}

export function checkRecovery(recovery: Recovery, fault: string): Finding | undefined {
  if (!isPending(recovery)) return undefined;
  const { group, beforePerSecond, afterPerSecond } = recovery;
  const detail =
    `got ${beforePerSecond} answers a second before the fault, and at most ${afterPerSecond} within ` +
    `${RECOVERY_MS_MAX} ms after it; expected ${RATE_SHARE_MIN * beforePerSecond} (${fault})`;
  return { kind: 'late', key: group, detail };
}

/** Returns a line for each group. */
export function describeRecoveries(recoveries: readonly Recovery[]): string[] {
  return [...Map.groupBy(recoveries, ({ group }) => group)].map(([group, all]) => {
    const timesMs = all.filter(({ isJudged }) => isJudged).flatMap(({ recoveryMs }) => recoveryMs ?? []);
    const unjudgedCount = all.filter(({ isJudged }) => !isJudged).length;
    return [
      `${group}: ${rangeOf(all.map(({ beforePerSecond }) => beforePerSecond))} answers a second before a fault`,
      `${rangeOf(all.map(({ afterPerSecond }) => afterPerSecond))} after it`,
      `back in ${timesMs.length} of ${all.length} rounds${timesMs.length > 0 ? ` after ${rangeOf(timesMs)} ms` : ''}`,
      ...(unjudgedCount > 0 ? [`${unjudgedCount} not judged because the rate before was too low`] : []),
    ].join(', ');
  });
}

/** Returns the groups that no round could judge. */
export function unjudgedGroups(recoveries: readonly Recovery[]): string[] {
  return [...Map.groupBy(recoveries, ({ group }) => group)]
    .filter(([, all]) => !all.some(({ isJudged }) => isJudged))
    .map(([group]) => group);
}

function perSecond(count: number, durationMs: number): number {
  return (count * 1_000) / durationMs;
}

function rangeOf(values: readonly number[]): string {
  const [least, most] = [Math.min(...values), Math.max(...values)].map(Math.round);
  return least === most ? `${least}` : `${least} to ${most}`;
}
