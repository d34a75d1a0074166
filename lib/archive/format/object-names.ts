/**
 * The names of an archive's objects (see ../FORMAT.md). A name says what its object holds, so a listing
 * alone shows which log exists. Numbers have leading zeros for people who list a folder. No code relies on
 * the order of names.
 */
import { hex32 } from '../../base/integers.ts';
import type { ClockCorrection } from '../../protocol/clock-correction.ts';
import type { EpochRef } from '../../protocol/epoch-history.ts';
import type { ListedObject } from '../listed-object.ts';

/** Identifies a run of whole frames of one epoch. */
export interface LogRef {
  /** The epoch in which the frames were written. A later primary may have uploaded them. */
  readonly epoch: EpochRef;
  readonly firstLsn: number;
  readonly lastLsn: number;
  /** The chain after the last frame. */
  readonly chain: number;
  /** The latest time of any of the frames. */
  readonly wallMs: number;
}

export interface SnapshotRef {
  /** The epoch that `lsn` belongs to. */
  readonly epoch: EpochRef;
  readonly lsn: number;
  /** No frame up to `lsn` is later than this time. */
  readonly wallMs: number;
}

/** A mark states that every frame after `lsn` is later than `wallMs`. Its object is empty. */
export interface MarkRef {
  /** The epoch of the primary that states it. */
  readonly epoch: EpochRef;
  readonly lsn: number;
  readonly wallMs: number;
}

interface ClusterObject extends ListedObject {
  readonly clusterId: string;
}

export type EpochObject = ClusterObject & { readonly kind: 'epoch'; readonly epoch: EpochRef };
export type LogObject = ClusterObject & LogRef & { readonly kind: 'log' };
export type MarkObject = ClusterObject & MarkRef & { readonly kind: 'mark' };
export type ManifestObject = ClusterObject & SnapshotRef & { readonly kind: 'manifest' };
export type PartObject = ClusterObject & SnapshotRef & { readonly kind: 'part'; readonly index: number };
export type CorrectionObject = ClusterObject & {
  readonly kind: 'correction';
  readonly epoch: EpochRef;
  readonly correction: ClockCorrection;
};
export type ArchiveObject =
  | CorrectionObject
  | EpochObject
  | LogObject
  | MarkObject
  | ManifestObject
  | PartObject;

/** An object that is ready for `ObjectStore.put`. */
export interface EncodedObject {
  readonly name: string;
  readonly body: Buffer;
}

export function clusterFolder(clusterId: string): string {
  return `${clusterId}/`;
}

export function epochsFolder(clusterId: string): string {
  return `${clusterId}/epochs/`;
}

export function logFolder(clusterId: string): string {
  return `${clusterId}/log/`;
}

/** Each node has a folder of its own, because a directory's empty folders are removed. */
export function probeFolder(clusterId: string, nodeId: string): string {
  return `${clusterId}/probe-${nodeId}/`;
}

export function snapshotFolder(clusterId: string, { epoch, lsn, wallMs }: SnapshotRef): string {
  return `${clusterId}/snapshots/${epochText(epoch)}-${padded(lsn)}-${wallMs}/`;
}

export function epochName(clusterId: string, epoch: EpochRef): string {
  return `${epochsFolder(clusterId)}${epochText(epoch)}`;
}

export function logName(clusterId: string, { epoch, firstLsn, lastLsn, chain, wallMs }: LogRef): string {
  const range = `${padded(firstLsn)}-${padded(lastLsn)}`;
  return `${logFolder(clusterId)}${epochText(epoch)}/${range}-${hex32(chain)}-${wallMs}`;
}

export function markName(clusterId: string, { epoch, lsn, wallMs }: MarkRef): string {
  return `${clusterId}/marks/${epochText(epoch)}-${padded(lsn)}-${wallMs}`;
}

export function correctionName(
  clusterId: string,
  epoch: EpochRef,
  { number, fromMs, aheadMs }: ClockCorrection,
): string {
  return `${clusterId}/clock/${epochText(epoch)}-${padded(number, 6)}-${fromMs}-${fromMs - aheadMs}`;
}

export function manifestName(clusterId: string, snapshot: SnapshotRef): string {
  return `${snapshotFolder(clusterId, snapshot)}manifest`;
}

export function partName(clusterId: string, snapshot: SnapshotRef, index: number): string {
  return `${snapshotFolder(clusterId, snapshot)}part-${padded(index, 6)}`;
}

const ID = '[0-9a-f]{32}';
const EPOCH = `(?<epochNumber>\\d{1,16})\\.(?<epochId>${ID})`;
const TIME = '(?<wallMs>\\d{1,16})';
const POINT = `${EPOCH}-(?<lsn>\\d{16})-${TIME}`;
const RANGE = '(?<firstLsn>\\d{16})-(?<lastLsn>\\d{16})-(?<chain>[0-9a-f]{8})';

const PATTERNS = (
  [
    ['log', `log/${EPOCH}/${RANGE}-${TIME}`],
    ['part', `snapshots/${POINT}/part-(?<index>\\d{6,9})`],
    ['manifest', `snapshots/${POINT}/manifest`],
    ['mark', `marks/${POINT}`],
    ['correction', `clock/${EPOCH}-(?<number>\\d{6,14})-${TIME}-(?<timeOfDayMs>\\d{1,14})`],
    ['epoch', `epochs/${EPOCH}`],
  ] as const
).map(([kind, path]) => ({ kind, pattern: new RegExp(`^(?<clusterId>${ID})/${path}$`) }));

/** Reads what an object's name says. Returns undefined for a name that is not part of the format. */
export function parseObject({ name, sizeBytes }: ListedObject): ArchiveObject | undefined {
  for (const { kind, pattern } of PATTERNS) {
    const fields = pattern.exec(name)?.groups;
    if (fields === undefined) continue;
    const clusterId = fields['clusterId']!;
    const epoch = { number: Number(fields['epochNumber']), id: fields['epochId']! };
    if (kind === 'epoch') return { kind, name, sizeBytes, clusterId, epoch };
    const wallMs = Number(fields['wallMs']);
    if (kind === 'correction') {
      const aheadMs = wallMs - Number(fields['timeOfDayMs']);
      const correction = { number: Number(fields['number']), fromMs: wallMs, aheadMs };
      return { kind, name, sizeBytes, clusterId, epoch, correction };
    }
    if (kind === 'log') {
      const firstLsn = Number(fields['firstLsn']);
      const lastLsn = Number(fields['lastLsn']);
      const chain = Number.parseInt(fields['chain']!, 16);
      return { kind, name, sizeBytes, clusterId, epoch, firstLsn, lastLsn, chain, wallMs };
    }
    const point = { name, sizeBytes, clusterId, epoch, lsn: Number(fields['lsn']), wallMs };
    return kind === 'part' ? { kind, ...point, index: Number(fields['index']) } : { kind, ...point };
  }
  return undefined;
}

/** Parses a listing, and leaves out the names that are not part of the format. */
export function parseListing(listing: readonly ListedObject[]): ArchiveObject[] {
  return listing.map(parseObject).filter((object) => object !== undefined);
}

/** Orders snapshots, or marks, from the oldest to the newest. */
export function byLsnAndTime(one: SnapshotRef, other: SnapshotRef): number {
  return one.lsn - other.lsn || one.wallMs - other.wallMs;
}

function epochText({ number, id }: EpochRef): string {
  return `${padded(number, 6)}.${id}`;
}

function padded(number: number, digitCount = 16): string {
  return String(number).padStart(digitCount, '0');
}
