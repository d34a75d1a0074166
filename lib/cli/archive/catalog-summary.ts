/** Pure functions that describe what the archive of a cluster can restore, for programs and for people. */
import type { Catalog, Problem } from '../../archive/catalog.ts';
import { type KeyCount, describeKeys } from '../../archive/count-keys.ts';
import { counted } from '../../base/counted.ts';
import { readableBytes } from '../../base/readable-units.ts';
import { toTimeOfDay } from '../../protocol/clock-correction.ts';
import { epochTagOf, formatPosition } from '../../protocol/position.ts';
import { localTime } from '../terminal/local-time.ts';

export interface CatalogSummary {
  readonly clusterId: string;
  /** What can be restored, oldest first. The bounds are inclusive. */
  readonly ranges: readonly { readonly from: Point; readonly through: Point }[];
  /** What can't be restored. The bounds are exclusive; `before` is null if nothing follows the gap. */
  readonly gaps: readonly { readonly after: Point; readonly before: Point | null }[];
  readonly problems: readonly Problem[];
  /** The epochs of other primaries that may have written later than the listed history. */
  readonly rivalEpochs: readonly string[];
  readonly snapshotCount: number;
  readonly sizeBytes: number;
  /** True if the cluster can't be read without another key. Its problem names that key. */
  readonly needsKey: boolean;
  /** Names the keys of the objects that are left out, if there are any. */
  readonly keyHint: string | undefined;
}

interface Point {
  /** The time in ISO 8601. It is null in a range that can be restored only by position. */
  readonly time: string | null;
  readonly position: string;
}

export const RANGES_HEADING: readonly string[] = [
  'cluster',
  'from',
  'through',
  'first position',
  'last position',
];
export const RANGES_SPARE: readonly string[] = ['first position', 'last position'];

/** A table on a terminal shows this many characters of a cluster's id, which `--cluster` accepts. */
const SHORT_ID_LENGTH = 8;

export function summarize(catalog: Catalog): CatalogSummary {
  const { clusterId, spans, gaps, problems, rivalEpochs, snapshots, sizeBytes, history } = catalog;
  const pointAt = (lsn: number, wallMs: number | null): Point => ({
    time: wallMs === null ? null : new Date(toTimeOfDay(catalog.corrections, wallMs)).toISOString(),
    position: formatPosition(history.positionOf(lsn)),
  });
  return {
    clusterId,
    ranges: spans.map(({ fromLsn, throughLsn, fromMs, throughMs }) => {
      const hasTimes = fromMs <= throughMs;
      return {
        from: pointAt(fromLsn, hasTimes ? fromMs : null),
        through: pointAt(throughLsn, hasTimes ? throughMs : null),
      };
    }),
    gaps: gaps.map(({ afterLsn, afterMs, beforeLsn, beforeMs }) => ({
      after: pointAt(afterLsn, afterMs),
      before: beforeLsn === null ? null : pointAt(beforeLsn, beforeMs),
    })),
    problems,
    rivalEpochs: rivalEpochs.map(({ number, id }) => `${number}.${epochTagOf(id)}`),
    snapshotCount: snapshots.length,
    sizeBytes,
    needsKey: catalog.needsKey === true,
    keyHint: catalog.keyHint,
  };
}

export function rangeRows(
  { clusterId, ranges }: CatalogSummary,
  isShort: boolean,
): readonly (readonly string[])[] {
  return ranges.map(({ from, through }) => [
    isShort ? shortId(clusterId) : clusterId,
    from.time === null ? '-' : localTime(from.time),
    through.time === null ? '-' : localTime(through.time),
    from.position,
    through.position,
  ]);
}

export function describeContent(summary: CatalogSummary & KeyCount): string {
  const { clusterId, snapshotCount, sizeBytes, gaps, needsKey } = summary;
  const size = `cluster ${shortId(clusterId)}: ${readableBytes(sizeBytes)}`;
  if (needsKey) return `${size}, encrypted with another key`;
  const gapCount = gaps.length === 0 ? 'no gaps' : counted(gaps.length, 'gap');
  return `${size}, ${counted(snapshotCount, 'snapshot')}, ${gapCount}, ${describeKeys(summary)}`;
}

/** Returns one line for each gap and each bad object, and one if nothing can be restored. */
export function faultsOf(summary: CatalogSummary): readonly string[] {
  const { clusterId, ranges, gaps, problems, needsKey, keyHint } = summary;
  const faults = [
    ...(ranges.length === 0 && !needsKey
      ? ['there is no complete snapshot, so nothing can be restored']
      : []),
    ...gaps.map(
      ({ after, before }) =>
        `the log is missing after ${describePoint(after)}` +
        (before === null ? '' : ` and before ${describePoint(before)}`),
    ),
    ...problems.map(({ message }) => message),
  ];
  if (faults.length > 0 && keyHint !== undefined) faults.push(keyHint);
  return faults.map((fault) => `cluster ${shortId(clusterId)}: ${fault}`);
}

/** Returns a warning if a restore might not follow the history that the cluster ended up with. */
export function rivalryOf({ clusterId, rivalEpochs }: CatalogSummary): string | undefined {
  if (rivalEpochs.length === 0) return undefined;
  return (
    `cluster ${shortId(clusterId)}: a second primary has archived too (epoch ${rivalEpochs.join(', ')}), ` +
    'and a restore leaves its writes out; if nodes still run, look at `shiplog status`'
  );
}

export function shortId(clusterId: string): string {
  return clusterId.slice(0, SHORT_ID_LENGTH);
}

function describePoint({ time, position }: Point): string {
  return time === null ? `position ${position}` : `${localTime(time)} (position ${position})`;
}
