/**
 * Writes and parses the response headers of `GET /snapshot`, which describe the file. A person who downloads
 * a backup needs only the log position. The other headers are for nodes that install the snapshot.
 */
import { type LogPoint } from '../../protocol/epoch-history.ts';
import { ShiplogError } from '../../base/errors.ts';
import { hex32 } from '../../base/integers.ts';
import { epochTagOf, formatPosition } from '../../protocol/position.ts';
import { TABLE_FORMAT } from '../sqlite/format/schema.ts';

export interface SnapshotDescription extends LogPoint {
  readonly sizeBytes: number;
  /** True if the sender has checked each page of the file. */
  readonly isScanned?: boolean;
  readonly clusterId: string;
  /** The epoch that the last operation in the file belongs to. */
  readonly epoch: { readonly number: number; readonly id: string };
}

export const SNAPSHOT_CONTENT_TYPE = 'application/vnd.sqlite3';

/**
 * With `Prefer: undigested`, a client gets a snapshot before the server has computed its SHA-256, and so
 * perhaps with a temporary ETag. It learns the SHA-256 later from `HEAD /snapshot` with that ETag in
 * `If-Match`.
 */
export const UNDIGESTED = 'undigested';

const FORMAT_HEADER = 'shiplog-table-format';

/** A node that asks for a snapshot states the newest table format that it opens. */
export const TABLE_FORMAT_HEADERS = { [FORMAT_HEADER]: String(TABLE_FORMAT) } as const;

/** Returns false if the node that sent these headers could not open this node's snapshots. */
export function opensOwnTableFormat(headers: Readonly<Record<string, string>>): boolean {
  return Number(headers[FORMAT_HEADER]) >= TABLE_FORMAT;
}

export function etagOf(sha256: string): string {
  return `"sha256-${sha256}"`;
}

/** Returns the hex SHA-256 in an ETag, or undefined for a temporary ETag. */
export function sha256Of(etag: string): string | undefined {
  return /^"sha256-([0-9a-f]{64})"$/.exec(etag)?.[1];
}

/**
 * Returns true if `If-None-Match` shows that the client already has this file. Only the SHA-256 in the ETag
 * is compared, because a proxy may mark the ETag as weak or append a suffix such as `-gzip`.
 */
export function isHeldBy(headers: Readonly<Record<string, string>>, etag: string): boolean {
  const held = headers['if-none-match'];
  const sha256 = sha256Of(etag);
  if (held === undefined || sha256 === undefined) return false;
  return held.trim() === '*' || held.includes(`"sha256-${sha256}`);
}

/**
 * Returns a temporary ETag for a file whose SHA-256 is not known yet.
 * @param name an id that no other snapshot file has.
 */
export function interimEtagOf(name: string): string {
  return `"interim-${name}"`;
}

/** Returns the headers that describe a snapshot, except those that depend on the requested range. */
export function snapshotHeaders(description: SnapshotDescription, etag: string): Record<string, string> {
  const { clusterId, epoch, lsn, chain, isScanned } = description;
  const position = formatPosition({ epochNumber: epoch.number, epochTag: epochTagOf(epoch.id), lsn });
  return {
    'content-type': SNAPSHOT_CONTENT_TYPE,
    'content-disposition': `attachment; filename="shiplog-${position}.sqlite"`,
    'cache-control': 'no-cache, no-transform',
    'accept-ranges': 'bytes',
    etag,
    'shiplog-position': position,
    'shiplog-cluster': clusterId,
    'shiplog-epoch': `${epoch.number}.${epoch.id}`,
    'shiplog-chain': hex32(chain),
    ...(isScanned === true && { 'shiplog-checked': 'pages' }),
  };
}

/** Returns the headers for a 304 response. */
export function unchangedHeaders(all: Readonly<Record<string, string>>): Record<string, string> {
  return Object.fromEntries(
    Object.entries(all).filter(([name]) => !name.startsWith('content-') && name !== 'accept-ranges'),
  );
}

/** @throws ShiplogError `peer-protocol` if the ETag is missing or malformed. */
export function readSnapshotEtag(headers: Readonly<Record<string, string>>): string {
  return match(headers, 'etag', /^"(?:sha256-[0-9a-f]{64}|interim-[\w-]{1,64})"$/)[0];
}

/** @throws ShiplogError `peer-protocol` if a header is missing or malformed. */
export function readSnapshotHeaders(
  headers: Readonly<Record<string, string>>,
  sizeBytes: number,
): SnapshotDescription {
  const [, lsn] = match(headers, 'shiplog-position', /^\d+\.[0-9a-f]{4}-(\d{1,15})$/);
  const [, clusterId] = match(headers, 'shiplog-cluster', /^([0-9a-f]{32})$/);
  const [, epochNumber, epochId] = match(headers, 'shiplog-epoch', /^(\d{1,15})\.([0-9a-f]{32})$/);
  const [, chain] = match(headers, 'shiplog-chain', /^([0-9a-f]{8})$/);
  return {
    sizeBytes,
    clusterId: clusterId!,
    epoch: { number: Number(epochNumber), id: epochId! },
    lsn: Number(lsn),
    chain: Number.parseInt(chain!, 16),
    ...(headers['shiplog-checked'] === 'pages' && { isScanned: true }),
  };
}

export function readSnapshotExtent(
  status: number,
  headers: Readonly<Record<string, string>>,
): { readonly fromByte: number; readonly sizeBytes: number } {
  if (status === 200) {
    const [, length] = match(headers, 'content-length', /^(\d{1,15})$/);
    return { fromByte: 0, sizeBytes: Number(length) };
  }
  const [, from, size] = match(headers, 'content-range', /^bytes (\d{1,15})-\d{1,15}\/(\d{1,15})$/);
  return { fromByte: Number(from), sizeBytes: Number(size) };
}

function match(headers: Readonly<Record<string, string>>, name: string, pattern: RegExp): RegExpExecArray {
  const value = headers[name];
  const found = value === undefined ? null : pattern.exec(value);
  if (found === null) {
    throw new ShiplogError(
      'peer-protocol',
      `the snapshot's ${name} header is ${value ?? 'missing'}, expected ${pattern.source}`,
    );
  }
  return found;
}
