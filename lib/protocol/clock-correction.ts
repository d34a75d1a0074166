/**
 * Translates between cluster time, which the log and the table hold, and the time of day, which clients use.
 *
 * The two differ after a clock was wrong. Cluster time then approaches the time of day at a fixed rate, so one
 * *correction* describes the whole approach. A deadline is shown as the time of day at which cluster time will
 * reach it. That time stays the same while the offset shrinks, so a deadline that is written back does not drift.
 */
import * as v from 'valibot';
import { ShiplogError } from '../base/errors.ts';

export interface ClockCorrection {
  /** A later correction has a higher number. */
  readonly number: number;
  /** The cluster time at which the primary noticed the offset. */
  readonly fromMs: number;
  /** How far cluster time was ahead of the time of day then. It is negative if cluster time was behind. */
  readonly aheadMs: number;
}

/** The corrections of a cluster, oldest first. Each holds until the next begins. Most clusters have none. */
export type ClockCorrections = readonly ClockCorrection[];

/** Cluster time runs this much faster or slower than the primary's wall clock until they agree: 1 %. */
export const CORRECTION_RATE = 0.01;
/** Clocks that differ by less than this agree. */
export const CLOCK_TOLERANCE_MS = 5_000;

const CORRECTIONS_MAX = 32;
/** This bound of about 3,000 years keeps translated times within the range of a `Date`. */
const BOUNDED_INTEGER = v.pipe(v.number(), v.integer(), v.minValue(-1e14), v.maxValue(1e14));

export const CLOCK_CORRECTIONS: v.GenericSchema<unknown, ClockCorrections> = v.pipe(
  v.array(v.object({ number: BOUNDED_INTEGER, fromMs: BOUNDED_INTEGER, aheadMs: BOUNDED_INTEGER })),
  v.maxLength(CORRECTIONS_MAX),
);

/** Appends a correction. It replaces those that begin after it, which a restart has made obsolete. */
export function withCorrection(corrections: ClockCorrections, next: ClockCorrection): ClockCorrections {
  return [...corrections.filter(({ fromMs }) => fromMs < next.fromMs), next].slice(-CORRECTIONS_MAX);
}

export function isSameCorrection(
  one: ClockCorrection | undefined,
  other: ClockCorrection | undefined,
): boolean {
  return one?.number === other?.number && one?.fromMs === other?.fromMs;
}

export function toTimeOfDay(corrections: ClockCorrections, clusterMs: number): number {
  const correction = corrections.findLast(({ fromMs }) => fromMs <= clusterMs);
  if (correction === undefined) return clusterMs;
  const { fromMs, aheadMs } = correction;
  const elapsedMs = (clusterMs - fromMs) / (1 - Math.sign(aheadMs) * CORRECTION_RATE);
  return clusterMs - remainingMs(aheadMs, elapsedMs);
}

/** If the clock has shown a time twice, the later occasion counts. */
export function toClusterTime(corrections: ClockCorrections, wallMs: number): number {
  const index = indexAt(corrections, wallMs);
  const { fromMs = 0, aheadMs = 0 } = corrections[index] ?? {};
  const clusterMs = wallMs + remainingMs(aheadMs, wallMs - (fromMs - aheadMs));
  // A time that the clock has skipped was over when the next correction began.
  return Math.min(clusterMs, corrections[index + 1]?.fromMs ?? Infinity);
}

/**
 * Returns the cluster times that a past time of day can mean. There are several if the clock has jumped since,
 * because no node knows for how long it had been wrong before.
 */
export function readingsOf(corrections: ClockCorrections, wallMs: number): readonly number[] {
  const readings = [toClusterTime(corrections, wallMs)];
  const first = indexAt(corrections, wallMs) + 1;
  const earlier = corrections.slice(0, first);
  let shownMs = wallMs;
  for (let index = first; index < corrections.length; index += 1) {
    const { fromMs, aheadMs } = corrections[index]!;
    const setBackMs = toTimeOfDay(corrections.slice(0, index), fromMs) - (fromMs - aheadMs);
    if (Math.abs(setBackMs) < CLOCK_TOLERANCE_MS) continue;
    shownMs += setBackMs;
    readings.push(toClusterTime(earlier, shownMs));
  }
  return readings;
}

/** Builds the refusal of a time whose readings lead to different positions. */
export function ambiguousTime(name: string, positions: readonly string[]): ShiplogError {
  return new ShiplogError(
    'bad-request',
    `${name} is an ambiguous time: the primary's clock was set after it, so it can mean ` +
      `${positions.join(' or ')}; give a position instead`,
  );
}

/** Returns a row or a put with its deadline as a time of day. */
export function withShownDeadline<Row extends { readonly expiresAtMs?: number | null }>(
  corrections: ClockCorrections,
  row: Row,
): Row {
  if (corrections.length === 0 || row.expiresAtMs == null) return row;
  return { ...row, expiresAtMs: toTimeOfDay(corrections, row.expiresAtMs) };
}

function indexAt(corrections: ClockCorrections, wallMs: number): number {
  return corrections.findLastIndex(({ fromMs, aheadMs }) => fromMs - aheadMs <= wallMs);
}

function remainingMs(aheadMs: number, elapsedMs: number): number {
  return Math.sign(aheadMs) * Math.max(0, Math.round(Math.abs(aheadMs) - CORRECTION_RATE * elapsedMs));
}
