/** Decides from a catalog which snapshot and which log lead to a moment. */
import { ShiplogError } from '../base/errors.ts';
import { type ClockCorrections, toTimeOfDay } from '../protocol/clock-correction.ts';
import type { Moment } from '../protocol/moment.ts';
import { formatPosition } from '../protocol/position.ts';
import type { Catalog, Snapshot, Span } from './catalog.ts';
import { coverLog, isUncut, type LineLogObject } from './log-cover.ts';
import { totalBytes } from './object-store.ts';

export interface RestorePlan {
  readonly snapshot: Snapshot;
  /** The log objects to replay after the snapshot, in order. */
  readonly log: readonly LineLogObject[];
  /** The replay ends at this LSN, unless `throughMs` ends it earlier. */
  readonly throughLsn: number;
  /** The replay ends before the first frame that is later than this time. */
  readonly throughMs: number | undefined;
  /** The size of the snapshot and the log objects. */
  readonly sizeBytes: number;
}

/**
 * Plans the restore of a moment. Without a moment, it plans that of the archive's last write.
 * @throws ShiplogError `not-archived`. Its message says what can be restored instead.
 */
export function planRestore(catalog: Catalog, moment?: Moment): RestorePlan {
  const span = spanOf(catalog, moment);
  if (span === undefined) throw notArchived(catalog, moment);
  const snapshot = span.snapshots.findLast((each) => serves(each, moment))!;
  const throughMs = moment?.kind === 'time' ? moment.wallMs : undefined;
  const endLsn = moment?.kind === 'position' ? moment.position.lsn : span.throughLsn;
  const cover = coverLog(catalog.log, snapshot.lsn, endLsn);
  const lastIndex = cover.findIndex((object) => object.wallMs > (throughMs ?? Infinity) && isUncut(object));
  const log = lastIndex === -1 ? cover : cover.slice(0, lastIndex + 1);
  return {
    snapshot,
    log,
    throughLsn: Math.min(endLsn, log.at(-1)?.throughLsn ?? snapshot.lsn),
    throughMs,
    sizeBytes: snapshot.sizeBytes + totalBytes(log),
  };
}

/**
 * Returns the span that holds a moment. Without a moment, it returns the span that holds the archive's last
 * write: a restore must not pass over a gap in silence.
 */
export function spanOf({ spans, gaps, history }: Catalog, moment?: Moment): Span | undefined {
  if (moment === undefined) return gaps.at(-1)?.beforeLsn === null ? undefined : spans.at(-1);
  if (moment.kind === 'time') {
    return spans.find(({ fromMs, throughMs }) => fromMs <= moment.wallMs && moment.wallMs <= throughMs);
  }
  const { position } = moment;
  if (!history.contains(position)) return undefined;
  return spans.find(({ fromLsn, throughLsn }) => fromLsn <= position.lsn && position.lsn <= throughLsn);
}

/**
 * Says that a time is ambiguous, if it is. A restore stops at the first frame that is later than its time. But
 * after a clock was set back, earlier times follow that frame again.
 */
export function ambiguityOf(
  { log, history, corrections }: Catalog,
  { throughMs }: RestorePlan,
): string | undefined {
  if (throughMs === undefined) return undefined;
  const stop = log.find((object) => object.wallMs > throughMs && isUncut(object));
  const last = log.findLast(({ wallMs }) => wallMs <= throughMs);
  if (stop === undefined || last === undefined || last.firstLsn <= stop.lastLsn) return undefined;
  return (
    `a clock was set back, so some later writes are dated before ${isoTime(corrections, throughMs)} too, and are left ` +
    `out; to include them, use --at ${formatPosition(history.positionOf(last.throughLsn))}`
  );
}

/** Returns whether a snapshot is from the moment or before it. */
export function serves(snapshot: Snapshot, moment: Moment | undefined): boolean {
  if (moment === undefined) return true;
  return moment.kind === 'time' ? snapshot.fromMs <= moment.wallMs : snapshot.lsn <= moment.position.lsn;
}

/** The number of spans that a message names. */
const NAMED_SPANS_MAX = 3;

/** Says in words what a catalog can restore. */
export function describeSpans({ spans, history, corrections }: Catalog): string {
  if (spans.length === 0) return 'nothing';
  const named = spans.slice(-NAMED_SPANS_MAX).map(({ fromLsn, throughLsn, fromMs, throughMs }) => {
    const [from, through] = [fromLsn, throughLsn].map((lsn) => formatPosition(history.positionOf(lsn)));
    const positions = `positions ${from} to ${through}`;
    return throughMs < fromMs
      ? positions
      : `${isoTime(corrections, fromMs)} to ${isoTime(corrections, throughMs)} (${positions})`;
  });
  return [...(spans.length > named.length ? ['earlier ranges'] : []), ...named].join(', and ');
}

function notArchived(catalog: Catalog, moment: Moment | undefined): ShiplogError {
  const sentences = [whyNotArchived(catalog, moment)];
  if (catalog.spans.length > 0) sentences.push(`it can restore ${describeSpans(catalog)}`);
  if (catalog.problems.length > 0) sentences.push(catalog.problems.at(-1)!.message);
  if (catalog.keyHint !== undefined) sentences.push(catalog.keyHint);
  return new ShiplogError('not-archived', sentences.join('; '));
}

function whyNotArchived(catalog: Catalog, moment: Moment | undefined): string {
  const { clusterId, spans, gaps, history, corrections } = catalog;
  if (spans.length === 0) return `the archive has no complete snapshot of cluster ${clusterId}`;
  if (moment === undefined) {
    const position = formatPosition(history.positionOf(gaps.at(-1)!.afterLsn));
    return `the archive lacks the log right after ${position}, so it can't restore its latest writes`;
  }
  if (moment.kind === 'position' && !history.contains(moment.position)) {
    const position = formatPosition(moment.position);
    return `${position} is not in the archive's history: a failover lost it, or it is of another cluster`;
  }
  const text = moment.kind === 'time' ? isoTime(corrections, moment.wallMs) : formatPosition(moment.position);
  if (!serves(spans[0]!.snapshots[0]!, moment)) return `the archive does not reach back to ${text}`;
  const isAfterEnd = serves(spans.at(-1)!.snapshots[0]!, moment) && gaps.at(-1)?.beforeLsn !== null;
  return isAfterEnd ? `the archive ends before ${text}` : `the archive has a gap at ${text}`;
}

function isoTime(corrections: ClockCorrections, clusterMs: number): string {
  return new Date(toTimeOfDay(corrections, clusterMs)).toISOString();
}
