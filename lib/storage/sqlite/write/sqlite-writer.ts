/** Changes the rows of an open store. Runs in its writer thread. */
import type { Database, Statement } from 'better-sqlite3';
import type { LogPoint } from '../../../protocol/epoch-history.ts';
import { assert } from '../../../base/errors.ts';
import { KIB } from '../../../base/limits.ts';
import { OperationCursor } from '../../../protocol/operation-codec.ts';
import { type KeyedRow, digestOfRow } from '../../../protocol/row.ts';
import { SHORT_TEXT_BYTES_MAX } from '../../../base/text-hash.ts';
import { isText } from '../../../base/utf8.ts';
import { WRITER_CACHE_BYTES } from '../../table/apply-plan.ts';
import { RollingDigest } from '../../table/check/rolling-digest.ts';
import type { RowHints } from '../read/row-hints.ts';
import type { RowRepair, RowsCheck, RenewedValue, RenewedValueChanges } from '../../table/store.ts';
import { unlessDamaged } from '../../table/check/table-damage.ts';
import { damagedIndex, prepareAbsenceProof } from '../check/key-index.ts';
import { TableScan } from '../check/table-scan.ts';
import { ExpiryBlocks, blockOf } from '../format/expiry-blocks.ts';
import { type IdempotencyBounds, IdempotencyTable, idempotencyRecordsIn } from './idempotency-table.ts';
import { LastWrites } from './last-writes.ts';
import { ShortSleeps } from './short-sleeps.ts';
import { hasHadPages, indexPages, readAppliedState, replaceEpochs } from '../format/schema.ts';
import { sqliteCodeOf } from '../format/sqlite-code.ts';
import type { ApplyRequest, ApplyResult, EmptyWalRequest } from '../store-calls.ts';
import {
  BYTES_FIELD,
  KEYED_ROW_FIELDS,
  checkedDigest,
  parametersOf,
  receivedRow,
} from '../format/row-columns.ts';
import { checksumOf, checksumOfRow } from '../format/row-checksum.ts';
import { RowUpserts } from './row-upserts.ts';
import { RangeTallies } from '../check/range-tallies.ts';
import { openUnchecked } from '../format/sqlite-connection.ts';
import type { KeyBounds } from '../../../protocol/key-range.ts';
import { PrefixMeters } from './prefix-meters.ts';

/** `emptyWal` waits this long for readers. That suffices for single-row reads, but not for an export. */
const EMPTYING_WAIT_MS = 100;

/** One SQL statement looks up this many keys, which saves most of the overhead of calling SQLite. */
const KEYS_PER_LOOKUP = 32;

/**
 * Up to this size, the key index fits into the page cache, so sorting a transaction's keys would gain
 * nothing.
 */
const UNSORTED_ROWS_MAX = 250_000;

/** The value of `PRAGMA auto_vacuum` in incremental mode. */
const INCREMENTAL = 2;
/** When the database file is shrunk on a full disk, each step releases this many pages (2 MiB). */
const PAGES_PER_STEP = 512;
/** Otherwise, each transaction releases the pages of this many steps. */
const STEPS_PER_TRANSACTION = 8;
/** A transaction removes at most this many values more than it adds, so that it stays short. */
const EXTRA_REMOVALS_MAX = 1024;

export interface SqliteWriterOptions {
  readonly idempotencyBounds: IdempotencyBounds;
  /** The sizes of prefixes that the writer keeps up to date. */
  readonly meters?: PrefixMeters;
}

type RowWithChecksum = KeyedRow & { readonly checksum: number };

export class SqliteWriter {
  readonly #database: Database;
  readonly #find: Statement<[(string | null)[]], (number | null)[]>;
  readonly #lastRowId: Statement<[], number | null>;
  readonly #upserts: RowUpserts;
  readonly #delete: Statement<[number, string]>;
  readonly #advance: Statement<[number, number, number, number]>;
  readonly #read: Statement<[number], RowWithChecksum>;
  readonly #keyAt: Statement<[number], string>;
  readonly #proveAbsent: (key: string) => void;
  readonly #digest: RollingDigest;
  readonly #hints: RowHints;
  readonly #meters: PrefixMeters;
  readonly #bytesOfRow: Statement<[number], number>;
  readonly #records: IdempotencyTable;
  readonly #expiryBlocks: ExpiryBlocks;
  readonly #tallies = new RangeTallies();
  readonly #sleeps = new ShortSleeps();
  /** The expiry time and the row id of each row with a TTL that the last transaction wrote, in turn. */
  deadlines: number[] = [];
  #scan: TableScan | undefined;
  /**
   * True if auto-vacuum is paused, and the database file may still have unused pages to release.
   */
  #owesSpace: boolean;

  constructor(
    database: Database,
    hints: RowHints,
    { idempotencyBounds, meters = new PrefixMeters() }: SqliteWriterOptions,
  ) {
    this.#database = database;
    database.pragma(`cache_size = -${WRITER_CACHE_BYTES / KIB}`);
    this.#records = new IdempotencyTable(database, idempotencyBounds);
    this.#expiryBlocks = new ExpiryBlocks(database);
    this.#owesSpace = database.pragma('auto_vacuum', { simple: true }) === INCREMENTAL;
    this.#digest = new RollingDigest((rowId) => soundDigestOf(this.#read.get(rowId)));
    this.#hints = hints;
    this.#meters = meters;
    this.#bytesOfRow = database
      .prepare<[number], number>(`SELECT ${BYTES_FIELD} FROM kv WHERE rowid = ?`)
      .pluck();
    const ofKey = Array.from({ length: KEYS_PER_LOOKUP }, () => '(SELECT rowid FROM kv WHERE key = ?)');
    this.#find = database.prepare<[(string | null)[]], (number | null)[]>(`SELECT ${ofKey.join(', ')}`).raw();
    this.#lastRowId = database.prepare<[], number | null>('SELECT max(rowid) FROM kv').pluck();
    this.#upserts = new RowUpserts(database);
    this.#delete = database.prepare('DELETE FROM kv WHERE rowid = ? AND key = ?');
    this.#advance = database.prepare('UPDATE applied SET lsn = ?, chain = ? WHERE lsn = ? AND chain = ?');
    this.#read = database.prepare(`SELECT ${KEYED_ROW_FIELDS}, digest AS checksum FROM kv WHERE rowid = ?`);
    this.#keyAt = database.prepare<[number], string>('SELECT key FROM kv WHERE rowid = ?').pluck();
    this.#proveAbsent = prepareAbsenceProof(database);
  }

  /**
   * Applies the operations, the position and the epoch history in one transaction.
   * @returns the rolling digest afterwards, or null if it is not known yet.
   */
  apply(request: ApplyRequest): string | null {
    if (this.#owesSpace) this.#giveSomeSpaceBack();
    try {
      return this.#applyAtOnce(request);
    } catch (error) {
      if (!this.#isFullDisk(error)) throw error;
    }
    this.#database.pragma('auto_vacuum = INCREMENTAL');
    this.#owesSpace = true;
    try {
      return this.#applyAtOnce(request);
    } finally {
      this.#giveSpaceBackInSteps();
    }
  }

  /** Releases some unused pages. Once few are left, it turns auto-vacuum back on, which releases the rest. */
  #giveSomeSpaceBack(): void {
    const pageCount = STEPS_PER_TRANSACTION * PAGES_PER_STEP;
    if ((this.#database.pragma('freelist_count', { simple: true }) as number) > pageCount) {
      this.#hadSpaceTo(() => this.#database.exec(`PRAGMA incremental_vacuum(${pageCount})`));
    } else this.#owesSpace = !this.#hadSpaceTo(() => this.#database.pragma('auto_vacuum = FULL'));
  }

  /**
   * Shrinks the database file in small steps, for use on a full disk.
   *
   * Shrinking needs disk space itself: SQLite moves the file's last pages into free ones, and each moved page
   * goes through the WAL. Small steps need little space, because the WAL is emptied after each one.
   */
  #giveSpaceBackInSteps(): void {
    while (this.#database.pragma('freelist_count', { simple: true }) !== 0) {
      const isShorter = this.#hadSpaceTo(() =>
        this.#database.exec(`PRAGMA incremental_vacuum(${PAGES_PER_STEP})`),
      );
      // The next step can then reuse the space in SQLite's WAL. Try even if the previous checkpoint ran out
      // of space, because the shrunken database has fewer pages to write.
      const isEmptied = this.#hadSpaceTo(() => this.emptyWal({ keepsSize: true }));
      // The next transaction tries again.
      if (!isShorter && !isEmptied) return;
    }
    this.#owesSpace = !this.#hadSpaceTo(() => this.#database.pragma('auto_vacuum = FULL'));
  }

  #hadSpaceTo(act: () => unknown): boolean {
    try {
      act();
      return true;
    } catch (error) {
      if (!this.#isFullDisk(error)) throw error;
      return false;
    }
  }

  #isFullDisk(error: unknown): boolean {
    return sqliteCodeOf(error, this.#database.name) === 'SQLITE_FULL';
  }

  #applyAtOnce(request: ApplyRequest): string | null {
    this.#inTransaction(() => {
      this.#advanceTo(request);
      this.#writeRows(request);
      if (request.renewed !== undefined) changeRenewedValues(this.#database, request.renewed);
      if (request.epochs !== null) replaceEpochs(this.#database, request.epochs);
    });
    return this.#digest.text;
  }

  /**
   * SQLite finds a page's entry in `kv_marked` by the row's LSN and expiry time. After a flip in either, only a new
   * index lets a write heal that row.
   */
  #inTransaction(write: () => void): void {
    try {
      this.#commitOrRollBack(write);
    } catch (error) {
      const missesEntry = sqliteCodeOf(error, this.#database.name) === 'SQLITE_CORRUPT_INDEX';
      if (!missesEntry || !hasHadPages(this.#database)) throw error;
      this.#database.exec('REINDEX kv_marked');
      this.#commitOrRollBack(write);
    }
  }

  #commitOrRollBack(write: () => void): void {
    this.#database.exec('BEGIN IMMEDIATE');
    try {
      write();
      this.#database.exec('COMMIT');
      this.#meters.noteCommit();
      this.#digest.settle();
      this.#scan?.endTransaction(true);
      this.#tallies.endTransaction(true);
    } catch (error) {
      this.#scan?.endTransaction(false);
      this.#tallies.endTransaction(false);
      this.#digest.forget();
      this.#records.noteRollback();
      this.#meters.noteRollback();
      this.#upserts.noteRollback();
      // After some errors (a full disk is one) SQLite has rolled back by itself.
      if (this.#database.inTransaction) this.#database.exec('ROLLBACK');
      throw error;
    }
  }

  /** Implements `Store.checkRows`. After an error, the next call begins a new scan. */
  checkRows(soundRows?: KeyedRow[]): RowsCheck | undefined {
    // This spares the first range check a pass over the table.
    this.#tallies.countRows(this.#database);
    const aids = { hints: this.#hints, expiryBlocks: this.#expiryBlocks };
    const scan = this.#scan ?? new TableScan(this.#database, this.#digest, aids);
    this.#scan = undefined;
    const check = scan.next(soundRows);
    if (check === undefined) this.#scan = scan;
    else this.#hints.noteComplete();
    return check;
  }

  /** See `RangeTallies.check`. It reads through a new connection, because this one may have cached better pages. */
  checkRange(bounds: KeyBounds): KeyBounds | undefined {
    const database = openUnchecked(this.#database.name, { readonly: true });
    try {
      database.exec('BEGIN');
      return this.#tallies.check(database, this.#hints, bounds);
    } finally {
      database.close();
    }
  }

  /** Implements `Store.repairRow`. Returns undefined if it leaves the row as it is. */
  repairRow({ row: sent, throughLsn }: RowRepair): Pick<ApplyResult, 'deadlines'> | undefined {
    const row = receivedRow(sent);
    // A cached page may be better than the file's.
    this.#database.pragma('shrink_memory');
    const rowId = this.#rowIdsOf([row.key], 0)[0]!;
    if (rowId === 0) return undefined;
    const stored = this.#read.get(rowId);
    if (stored?.key !== row.key) throw damagedIndex();
    const checksum = checksumOfRow(row);
    const { lsn } = readAppliedState(this.#database);
    const isRight = checksum === stored.checksum || (row.lsn <= lsn && lsn <= throughLsn);
    if (!isRight || soundDigestOf(stored) !== undefined) return undefined;
    const deadlines = row.expiresAtMs === null ? [] : [row.expiresAtMs, rowId];
    const bytes = Buffer.byteLength(row.key) + Buffer.byteLength(row.value);
    this.#inTransaction(() => {
      this.#meters.note(row.key, () => bytes - this.#bytesOfRow.get(rowId)!);
      this.#digest.note(rowId, digestOfRow(row), false);
      this.#upserts.add(rowId, parametersOf(row, checksum));
      this.#upserts.flush();
      this.#expiryBlocks.lower(deadlines);
    });
    return { deadlines: Float64Array.from(deadlines) };
  }

  /**
   * Copies all of SQLite's WAL into the database file. Then truncates the WAL, unless `keepsSize` is set.
   * This occupies the writer thread, so no transaction can commit meanwhile.
   * @returns the log position of the database file, or undefined if a reader blocked the copying.
   */
  emptyWal({ keepsSize }: EmptyWalRequest = { keepsSize: false }): LogPoint | undefined {
    const before = this.#database.pragma('busy_timeout', { simple: true }) as number;
    this.#database.pragma(`busy_timeout = ${EMPTYING_WAIT_MS}`);
    try {
      const { lsn, chain } = readAppliedState(this.#database);
      const [result] = this.#database.pragma(`wal_checkpoint(${keepsSize ? 'RESTART' : 'TRUNCATE'})`) as [
        { readonly busy: number },
      ];
      return result.busy === 0 ? { lsn, chain } : undefined;
    } finally {
      this.#database.pragma(`busy_timeout = ${before}`);
    }
  }

  /**
   * Like `emptyWal`, but returns the position even on a full disk. The data is durable anyway, because a
   * checkpoint syncs the WAL before it copies any page. A starting node can then free space by deleting the
   * log before that position.
   */
  emptyWalOrSync(): LogPoint | undefined {
    try {
      return this.emptyWal();
    } catch (error) {
      if (!this.#isFullDisk(error)) throw error;
      const { lsn, chain } = readAppliedState(this.#database);
      return { lsn, chain };
    }
  }

  /**
   * Asserts that the request starts at the stored position, so that no batch is skipped or applied twice (as
   * happened in etcd#17247).
   */
  #advanceTo({ after, end }: ApplyRequest): void {
    const { changes } = this.#advance.run(end.lsn, end.chain, after.lsn, after.chain);
    if (changes === 1) return;
    const { lsn, chain } = readAppliedState(this.#database);
    assert(
      false,
      `the database holds LSN ${lsn} with chain ${chain}, the batch follows ${after.lsn} with ${after.chain}`,
    );
  }

  #writeRows({ after, end, payload, wallMs, renewed }: ApplyRequest): void {
    const bytes = Buffer.from(payload.buffer, payload.byteOffset, payload.length);
    const last = new LastWrites(bytes, end.lsn - after.lsn);
    const operation = new OperationCursor(bytes);
    let hasPage = false;
    for (let index = 0; operation.next(); index += 1) {
      if (!operation.isData) continue;
      this.#sleeps.count(1);
      last.note(operation, index);
      hasPage ||= operation.isPagePut;
    }
    if (hasPage) indexPages(this.#database);
    this.#records.write(idempotencyRecordsIn(bytes, after.lsn + 1), wallMs, this.#sleeps);
    const lastRowId = this.#lastRowId.get() ?? 0;
    if (lastRowId === 0) this.#hints.noteComplete();
    // With sorted keys, each page of the key index is read and written only once, however small the cache is.
    if (lastRowId + last.count > UNSORTED_ROWS_MAX) last.sortByKey();
    const keys = Array.from({ length: last.count }, (_, entry) => last.keyAt(entry));
    // Stands for the row id of a new key. It sorts after all existing rows.
    const noRow = lastRowId + 1;
    const rowIds = this.#rowIdsOf(keys, noRow);
    // A new row's id must exceed the last scanned one, or the digest's scan would miss the row. That id can
    // be above `lastRowId`, because rows may have been deleted after the scan read them.
    let newRowId = Math.max(lastRowId, this.#digest.scannedRowId);
    this.deadlines = [];
    const shrunkBlocks = new Set<number>();
    for (const entry of inOrderOf(rowIds, noRow)) {
      this.#sleeps.count(1);
      const key = keys[entry]!;
      const index = last.indexes[entry]!;
      const isNew = rowIds[entry] === noRow;
      if (isNew) this.#confirmAbsent(key);
      operation.goTo(last.offsets[entry]!);
      if (!this.#meters.isEmpty) this.#meter(key, operation, isNew ? undefined : rowIds[entry]);
      if (!operation.isPut) {
        assert(!operation.isRenewal, 'a renewal reached the table without its value');
        if (isNew) continue;
        this.#deleteRow(key, rowIds[entry]!);
        shrunkBlocks.add(blockOf(rowIds[entry]!));
        continue;
      }
      if (isNew) newRowId += 1;
      const rowId = isNew ? newRowId : rowIds[entry]!;
      const row = {
        key,
        value: writtenValueOf(bytes, operation),
        lsn: after.lsn + 1 + index,
        expiresAtMs: operation.expiresAtMs,
      };
      const digest = digestOfRow(row);
      this.#digest.note(rowId, digest, isNew);
      const isLost = renewed?.lostLsns?.has(row.lsn) === true;
      if (isLost) this.#digest.discard();
      this.#upserts.add(rowId, parametersOf(row, isLost ? null : checksumOf(digest, operation.isBinary)));
      if (isNew) {
        this.#hints.add(key, rowId);
        this.#tallies.noteChange(key, rowId, 1);
        this.#scan?.noteChange(key, rowId, 1);
      }
      if (row.expiresAtMs !== null) this.deadlines.push(row.expiresAtMs, rowId);
    }
    this.#upserts.flush();
    this.#expiryBlocks.lower(this.deadlines);
    // On a full disk, the sweep's pages could keep deletes from fitting.
    const swept = this.#owesSpace ? [] : this.#expiryBlocks.sweep(wallMs, last.count);
    this.#expiryBlocks.raise([...shrunkBlocks, ...swept], wallMs);
  }

  /**
   * If a damaged index hid the key's row, the row would outlive this write. A hint is a second way to that row, and
   * costs far less than the proof.
   */
  #confirmAbsent(key: string): void {
    const hint = this.#hints.find(key);
    if (hint !== 0 && this.#keyAt.get(hint) === key) throw damagedIndex();
    if (hint !== 0 || !this.#hints.rulesOut(key)) this.#proveAbsent(key);
  }

  /** Tells the meters of an operation. The key's old row, if it has one, must still be in the table. */
  #meter(key: string, { isPut, keyStart, end }: OperationCursor, oldRowId: number | undefined): void {
    const newBytes = isPut ? end - keyStart : 0;
    this.#meters.note(key, () => newBytes - (oldRowId === undefined ? 0 : this.#bytesOfRow.get(oldRowId)!));
  }

  #rowIdsOf(keys: readonly string[], noRow: number): Float64Array {
    const rowIds = new Float64Array(keys.length);
    for (let start = 0; start < keys.length; start += KEYS_PER_LOOKUP) {
      const some: (string | null)[] = keys.slice(start, start + KEYS_PER_LOOKUP);
      while (some.length < KEYS_PER_LOOKUP) some.push(null);
      this.#sleeps.count(some.length);
      const found = this.#find.get(some)!;
      for (let at = start; at < keys.length && at < start + KEYS_PER_LOOKUP; at += 1) {
        rowIds[at] = found[at - start] ?? noRow;
      }
    }
    return rowIds;
  }

  #deleteRow(key: string, rowId: number): void {
    this.#digest.note(rowId, 0, false);
    if (this.#delete.run(rowId, key).changes === 0) throw damagedIndex();
    this.#hints.remove(key, rowId);
    this.#tallies.noteChange(key, rowId, -1);
    this.#scan?.noteChange(key, rowId, -1);
  }
}

function soundDigestOf(row: RowWithChecksum | undefined): number | undefined {
  return row && unlessDamaged(() => checkedDigest(row, row.checksum), undefined);
}

/**
 * Returns the value in the form that is cheapest to store. A long text stays UTF-8 bytes, which saves
 * converting it to a string and back.
 */
function writtenValueOf(bytes: Buffer, { valueStart, end, isBinary }: OperationCursor): string | Buffer {
  return isBinary || (end - valueStart > SHORT_TEXT_BYTES_MAX && isText(bytes, valueStart, end))
    ? bytes.subarray(valueStart, end)
    : bytes.toString('utf8', valueStart, end);
}

/** Returns the indexes of `rowIds` sorted by row id, so that rows on the same page are written together. */
function inOrderOf(rowIds: Float64Array, idMax: number): Float64Array {
  const count = rowIds.length;
  // Sorting plain numbers is three times as fast as with a comparison function. So each row id is packed with
  // its index into one number, if that fits.
  if ((idMax + 1) * count > Number.MAX_SAFE_INTEGER) {
    return Float64Array.from(rowIds.keys()).sort((one, other) => rowIds[one]! - rowIds[other]!);
  }
  const order = rowIds.map((rowId, entry) => rowId * count + entry).sort();
  // `%` can be negative for a negative row id. Shiplog never creates such ids, but another program may have.
  return order.map((both) => (both < 0 ? (both % count) + count : both) % count);
}

/** Writes the table `renewed`, which storage/table/write/renewed-values explains. */
function changeRenewedValues(database: Database, changes: RenewedValueChanges): void {
  const { values, removedThroughLsn } = changes;
  if (values.length > 0) keepRenewedValues(database, values);
  database
    .prepare('DELETE FROM renewed WHERE rowid IN (SELECT rowid FROM renewed WHERE last_lsn <= ? LIMIT ?)')
    .run(removedThroughLsn, values.length + EXTRA_REMOVALS_MAX);
}

function keepRenewedValues(database: Database, values: readonly RenewedValue[]): void {
  const upsert = database.prepare(
    'INSERT INTO renewed(id, last_lsn, value) VALUES (?, ?, ?) ' +
      'ON CONFLICT(id) DO UPDATE SET last_lsn = max(last_lsn, excluded.last_lsn)',
  );
  for (const { id, lastLsn, value } of values) upsert.run(id, lastLsn, value);
}
