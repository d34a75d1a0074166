/**
 * Gathers every row that can still be read from the files of a stopped node, and works out what is missing. It changes
 * neither the table nor the log.
 *
 * Three sources go into one external sort, where the highest LSN decides about each key:
 * - the writes in the log, also those that the table has applied, because their rows may be damaged;
 * - the table's rows that match their checksums;
 * - the keys in the table's index, unless all rows are sound. A key that has no other record is lost.
 */
import type { Disk } from '../../env/disk/disk.ts';
import type { ExternalSort } from '../../env/sort/external-sort.ts';
import type { EpochRef } from '../../protocol/epoch-history.ts';
import { compareKeys } from '../../protocol/key-order.ts';
import type { Operation } from '../../protocol/operation.ts';
import { POSITION_ZERO, type Position, epochTagOf } from '../../protocol/position.ts';
import { hashOfValue } from '../../protocol/renewal.ts';
import { type KeyedRow, rowOf } from '../../protocol/row.ts';
import type { Value } from '../../protocol/value.ts';
import type { Generation } from '../directory/data-directory.ts';
import { soundRowsOf } from '../sqlite/check/scan/sound-rows.ts';
import { ALL_KEYS, type KeyGap, indexedKeysOf, summarizeTable } from '../sqlite/check/table-remains.ts';
import { RECORD_KIND, type RowRecord, addRowRecord, readRowRecord } from '../table/read/row-record.ts';
import type { AppliedState } from '../table/store.ts';
import { filesOfReader } from '../verify/directory-verification.ts';
import { readLog } from './readable-log.ts';

export interface LogGap {
  readonly afterLsn: number;
  /** Null if the log's end is unknown. */
  readonly throughLsn: number | null;
}

export interface Rescue {
  readonly position: Position;
  /** Further keys may be lost in these ranges, whose names are unknown. */
  readonly keyGaps: readonly KeyGap[];
  /** Neither the log nor the table has these writes, so any key may be missing, outdated or deleted. */
  readonly logGaps: readonly LogGap[];
  /** Yields all known keys in order, also the expired ones. It can be called again. */
  rows(): AsyncGenerator<KeyedRow | LostRow, void>;
}

/** The key exists, but its value is gone. */
export interface LostRow extends Pick<KeyedRow, 'key' | 'expiresAtMs'> {
  readonly value: undefined;
}

const NO_VALUE = Buffer.alloc(0);
/** An entry of the index is like a renewal that no value fits, and yields to any other record. */
const INDEXED: RowRecord = { kind: RECORD_KIND.renewal, lsn: 0, expiresAtMs: null, value: NO_VALUE };

/**
 * The caller must hold the lock on the data directory.
 * @param sort is empty. It must outlive the result.
 */
export async function rescue(disk: Disk, generation: Generation, sort: ExternalSort): Promise<Rescue> {
  const { databasePath, walDirectory } = generation;
  const leftBehind = await filesOfReader(disk, databasePath);
  try {
    const { applied, rowCount, indexedCount = 0 } = summarizeTable(databasePath);
    const { position, logGaps, hasAllWrites } = await addLog(disk, walDirectory, applied, sort);
    const soundCount = await addRows(databasePath, sort);
    const isWhole = hasAllWrites || (soundCount === rowCount && soundCount >= indexedCount);
    const keyGaps = isWhole ? [] : await addIndex(databasePath, applied?.lsn ?? Infinity, sort);
    return { position, keyGaps, logGaps, rows: () => latestRows(sort) };
  } finally {
    for (const path of leftBehind) await disk.remove(path);
  }
}

/** `hasAllWrites` is true if the log is unbroken since the cluster began. */
async function addLog(
  disk: Disk,
  directory: string,
  applied: AppliedState | undefined,
  sort: ExternalSort,
): Promise<Pick<Rescue, 'position' | 'logGaps'> & { readonly hasAllWrites: boolean }> {
  const logGaps: LogGap[] = [];
  let tableLsn = applied?.lsn;
  let endLsn = 0;
  let lastEpoch: EpochRef | undefined;
  let isUnbroken = true;
  const hasEnd = await readLog(disk, directory, async ({ firstLsn, epoch, operations }) => {
    // A node deletes only log that its table has.
    tableLsn ??= firstLsn - 1;
    if (firstLsn > endLsn + 1) {
      isUnbroken = false;
      // The table knows what the missing writes did, so the earlier ones could only bring deleted keys back.
      if (endLsn < tableLsn) await sort.clear();
      const afterLsn = Math.max(endLsn, tableLsn);
      if (afterLsn < firstLsn - 1) logGaps.push({ afterLsn, throughLsn: firstLsn - 1 });
    }
    for (const [index, operation] of operations.entries()) addWrite(sort, operation, firstLsn + index);
    if (sort.isFull) await sort.spill();
    endLsn = firstLsn + operations.length - 1;
    lastEpoch = epoch;
  });
  const isBehindTable = endLsn > 0 && endLsn < (tableLsn ?? 0);
  if (isBehindTable) await sort.clear();
  if (!hasEnd || isBehindTable) logGaps.push({ afterLsn: Math.max(endLsn, tableLsn ?? 0), throughLsn: null });
  const position =
    lastEpoch === undefined || isBehindTable
      ? (applied?.history.positionOf(applied.lsn) ?? POSITION_ZERO)
      : { epochNumber: lastEpoch.number, epochTag: epochTagOf(lastEpoch.id), lsn: endLsn };
  return { position, logGaps, hasAllWrites: endLsn > 0 && isUnbroken && logGaps.length === 0 };
}

function addWrite(sort: ExternalSort, operation: Operation, lsn: number): void {
  if (operation.kind === 'put') return addRow(sort, rowOf(operation, lsn));
  if (operation.kind === 'delete') {
    const record = { kind: RECORD_KIND.delete, lsn, expiresAtMs: null, value: NO_VALUE };
    addRowRecord(sort, Buffer.from(operation.key), record);
  } else if (operation.kind === 'renew') {
    const { key, expiresAtMs = null, valueHash } = operation;
    const record = { kind: RECORD_KIND.renewal, lsn, expiresAtMs, value: Buffer.from(valueHash) };
    addRowRecord(sort, Buffer.from(key), record);
  }
}

function addRow(sort: ExternalSort, { key, value, lsn, expiresAtMs }: KeyedRow): void {
  const kind = typeof value === 'string' ? RECORD_KIND.text : RECORD_KIND.binary;
  addRowRecord(sort, Buffer.from(key), { kind, lsn, expiresAtMs, value: Buffer.from(value) });
}

/** Returns the number of sound rows. */
async function addRows(path: string, sort: ExternalSort): Promise<number> {
  let count = 0;
  for (const row of soundRowsOf(path)) {
    addRow(sort, row);
    count += 1;
    if (sort.isFull) await sort.spill();
  }
  return count;
}

/** The index has no checksums. If it lacks a key that the table must have, it may lack lost keys anywhere too. */
async function addIndex(path: string, appliedLsn: number, sort: ExternalSort): Promise<readonly KeyGap[]> {
  const gaps: KeyGap[] = [];
  for (const entry of indexedKeysOf(path)) {
    if (typeof entry === 'string') addRowRecord(sort, Buffer.from(entry), INDEXED);
    else gaps.push(entry);
    if (sort.isFull) await sort.spill();
  }
  for await (const { key, last, isIndexed } of keyStates(sort)) {
    if (isIndexed || last.lsn > appliedLsn) continue;
    if (!gaps.some((gap) => isWithin(key.toString(), gap))) return [ALL_KEYS];
  }
  return gaps;
}

function isWithin(key: string, { after, before }: KeyGap): boolean {
  return (after === null || compareKeys(after, key) < 0) && (before === null || compareKeys(key, before) < 0);
}

/** What the records of one key say: its last write, and the last one that has a value. */
interface KeyState {
  readonly key: Buffer;
  last: RowRecord;
  lastPut: RowRecord | undefined;
  isIndexed: boolean;
}

async function* latestRows(sort: ExternalSort): AsyncGenerator<KeyedRow | LostRow, void> {
  for await (const state of keyStates(sort)) yield rowIn(state);
}

/** Leaves out the deleted keys. */
async function* keyStates(sort: ExternalSort): AsyncGenerator<KeyState, void> {
  let state: KeyState | undefined;
  for await (const records of sort.sorted()) {
    for (const record of records.map(readRowRecord)) {
      if (state?.key.equals(record.key) !== true) {
        if (state !== undefined && state.last.kind !== RECORD_KIND.delete) yield state;
        state = { key: record.key, last: record, lastPut: undefined, isIndexed: false };
      }
      state.isIndexed ||= record.lsn === INDEXED.lsn;
      if (record.lsn >= state.last.lsn) state.last = record;
      const isPut = record.kind === RECORD_KIND.text || record.kind === RECORD_KIND.binary;
      if (isPut && record.lsn >= (state.lastPut?.lsn ?? 0)) state.lastPut = record;
    }
  }
  if (state !== undefined && state.last.kind !== RECORD_KIND.delete) yield state;
}

function rowIn({ key: keyBytes, last, lastPut }: KeyState): KeyedRow | LostRow {
  const { lsn, expiresAtMs } = last;
  const key = keyBytes.toString();
  const value: Value | undefined =
    lastPut?.kind === RECORD_KIND.text ? lastPut.value.toString() : lastPut?.value;
  const fits = value !== undefined && (last === lastPut || hashOfValue(value) === last.value.toString());
  return fits ? { key, value, lsn, expiresAtMs } : { key, value: undefined, expiresAtMs };
}
