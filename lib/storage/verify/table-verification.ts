/**
 * Verifies the table against the log. The verification finds the last write of each key in the log, and then
 * checks the key's row:
 *
 * - If the last write is a put, the row must have the put's LSN, expiry time and value.
 * - If the last write is a delete, the row must not exist.
 * - If the log has no write of the key, the row must be older than the log.
 *
 * Each row must also match its checksum, unless the table has an older format.
 *
 * To limit memory use, a log with very many keys is verified in several passes, each of which reads the log and the
 * table. A hash of each key decides which pass checks that key.
 */
import { crc32 } from 'node:zlib';
import type { Disk } from '../../env/disk/disk.ts';
import type { openReader } from '../sqlite/format/sqlite-connection.ts';
import { VALUE_FIELD, checkedDigest } from '../sqlite/format/row-columns.ts';
import { TABLE_FORMAT } from '../sqlite/format/schema.ts';
import { formatOf } from '../sqlite/format/table-migration.ts';
import { unlessDamaged } from '../table/check/table-damage.ts';
import { decodeOperations } from '../../protocol/operation-codec.ts';
import { hasIndex } from '../../protocol/page-walk.ts';
import { type KeyedRow, formatDeadline } from '../../protocol/row.ts';
import type { Value } from '../../protocol/value.ts';
import { type FrameRecord, SegmentReader } from '../wal/segment-reader.ts';
import type { Segment } from '../wal/segment.ts';
import type { FindingList } from './finding.ts';
import { type LastWrite, LoggedWrites, hashOf, isWrite } from './logged-writes.ts';

/** A pass covers about this many operations. It needs about 420 MiB of memory if all their keys are distinct. */
export const OPERATIONS_PER_PASS_MAX = 12_000_000;

export interface TableVerificationOptions {
  readonly disk: Disk;
  readonly database: ReturnType<typeof openReader>;
  /** The caller must have verified these, at least up to `appliedLsn`. */
  readonly segments: readonly Segment[];
  readonly startLsn: number;
  readonly appliedLsn: number;
  /** An upper bound for the number of keys. */
  readonly operationCount: number;
  /** The writes of all keys, if the caller has gathered them. The log is then not read again. */
  readonly writes: LoggedWrites | undefined;
  readonly findings: FindingList;
  /**
   * LSNs and expiry times are always compared. They suffice for a directory that was copied from a running
   * node, because copying may mix old and new rows, but does not corrupt values.
   */
  readonly comparesValues: boolean;
  /** Is called for each row that names pages, if values are compared. */
  readonly onRoot?: (key: string) => void;
  readonly operationsPerPassMax: number;
  readonly onProgress?: (doneBytes: number, totalBytes: number) => void;
}

/** In a sound table, every row is either checked or older. */
export interface TableVerification {
  readonly rowCount: number;
  /** The rows that match the last write of their key in the log. */
  readonly checkedCount: number;
  /** The rows that are older than the log, and so could not be compared with it. */
  readonly olderCount: number;
  /** The keys whose last write is a delete, and that correctly have no row. */
  readonly deletedCount: number;
}

interface Row extends Omit<KeyedRow, 'value'> {
  /** Null if values are not compared. */
  readonly value: Value | null;
  readonly checksum: number;
}

export async function verifyTable(options: TableVerificationOptions): Promise<TableVerification> {
  const { writes, operationCount, operationsPerPassMax } = options;
  const passCount = writes === undefined ? Math.ceil(operationCount / operationsPerPassMax) : 1;
  const counts = { rowCount: 0, checkedCount: 0, olderCount: 0, deletedCount: 0 };
  for (let pass = 0; pass < passCount; pass += 1) {
    const isInPass = (key: string): boolean => passCount === 1 || crc32(key) % passCount === pass;
    const lastWrites = writes ?? new LoggedWrites({ ...options, isWanted: isInPass });
    if (writes === undefined) {
      await readFrames(options, (frame, doneBytes, totalBytes) => {
        lastWrites.add(frame);
        options.onProgress?.(pass * totalBytes + doneBytes, passCount * totalBytes);
      });
    }
    compareRows(options, isInPass, lastWrites, counts);
    const { putCount, deleteCount } = lastWrites.countRest();
    counts.deletedCount += deleteCount;
    if (putCount > 0) await reportMissingRows(options, lastWrites);
  }
  return counts;
}

/** Reads the log again, because only the log has the keys of the writes that no row has taken. */
function reportMissingRows(options: TableVerificationOptions, lastWrites: LoggedWrites): Promise<void> {
  return readFrames(options, ({ header, payload }) => {
    for (const { key } of decodeOperations(payload, header.operationCount).filter(isWrite)) {
      const last = lastWrites.take(key);
      if (last === undefined || last.isDelete) continue;
      const message = `the log wrote it at LSN ${last.lsn}, but there is no such row`;
      options.findings.add({ about: 'row', key, message });
    }
  });
}

/** Reads the frames that the table has applied. */
async function readFrames(
  { disk, segments, appliedLsn }: TableVerificationOptions,
  onFrame: (frame: FrameRecord, doneBytes: number, totalBytes: number) => void,
): Promise<void> {
  const totalBytes = segments.reduce((sum, segment) => sum + segment.sizeBytes, 0);
  let doneBytes = 0;
  for (const segment of segments) {
    if (segment.header.before.lsn >= appliedLsn) break;
    const file = await disk.open(segment.path, { mode: 'read' });
    try {
      const reader = new SegmentReader(file, segment, segment.boundaryBefore(0), segment.sizeBytes);
      for (let record = await reader.next(); record !== undefined; record = await reader.next()) {
        if (record.type === 'mark') continue;
        if (record.header.firstLsn > appliedLsn) break;
        onFrame(record, doneBytes + record.endOffset, totalBytes);
      }
    } finally {
      await file.close();
    }
    doneBytes += segment.sizeBytes;
  }
}

function compareRows(
  { database, startLsn, appliedLsn, findings, comparesValues, onRoot }: TableVerificationOptions,
  isInPass: (key: string) => boolean,
  lastWrites: LoggedWrites,
  counts: { -readonly [Name in keyof TableVerification]: TableVerification[Name] },
): void {
  const value = comparesValues ? VALUE_FIELD : 'NULL';
  const hasChecksums = comparesValues && formatOf(database) === TABLE_FORMAT;
  const rows = database.prepare<[], Row>(
    `SELECT key, lsn, expires_at_ms AS expiresAtMs, ${value} AS value, digest AS checksum FROM kv NOT INDEXED`,
  );
  for (const row of rows.iterate()) {
    if (!isInPass(row.key)) continue;
    counts.rowCount += 1;
    if (hasIndex(row.value ?? undefined)) onRoot?.(row.key);
    const last = lastWrites.take(row.key);
    const message =
      (last === undefined ? whyUnwritten(row, startLsn, appliedLsn) : whyNotLast(row, last)) ??
      (hasChecksums ? whyDamaged(row) : undefined);
    if (message !== undefined) findings.add({ about: 'row', key: row.key, message });
    else if (last === undefined) counts.olderCount += 1;
    else counts.checkedCount += 1;
  }
}

function whyDamaged(row: Row): string | undefined {
  const digest = unlessDamaged(() => checkedDigest(row as KeyedRow, row.checksum), undefined);
  return digest === undefined ? 'its row does not match its checksum' : undefined;
}

/** Returns what is wrong with a row whose key has no write in the log, if anything is. */
function whyUnwritten(row: Row, startLsn: number, appliedLsn: number): string | undefined {
  if (row.lsn > appliedLsn) {
    return `its row claims LSN ${row.lsn}, but the table has applied only ${appliedLsn}`;
  }
  if (row.lsn > startLsn) return `its row claims LSN ${row.lsn}, but the log has no write of this key`;
  if (row.lsn < 1) return `its row claims LSN ${row.lsn}, the first there is is 1`;
  return undefined;
}

function whyNotLast(row: Row, last: LastWrite): string | undefined {
  if (last.isDelete) return `the log deleted it at LSN ${last.lsn}, but its row of LSN ${row.lsn} is there`;
  if (row.lsn !== last.lsn) {
    return `the log wrote it last at LSN ${last.lsn}, but its row claims LSN ${row.lsn}`;
  }
  if (row.expiresAtMs !== last.expiresAtMs) {
    return `its row ${expiryOf(row)}, but the log wrote at LSN ${last.lsn} that it ${expiryOf(last)}`;
  }
  if (last.valueHash !== undefined && hashOf(row.value!) !== last.valueHash) {
    return `its row has another value than the log wrote at LSN ${last.lsn}`;
  }
  return undefined;
}

function expiryOf({ expiresAtMs }: Pick<LastWrite, 'expiresAtMs'>): string {
  return expiresAtMs === null ? 'never expires' : `expires at ${formatDeadline(expiresAtMs)}`;
}
