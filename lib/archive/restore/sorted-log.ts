/**
 * Sorts a long log by key, and merges it with a snapshot. The table can then be written once, in order. A replay
 * would rewrite pages all over the indexes in each transaction, and cost more for each key as the table grows.
 *
 * This is an external merge sort. Each part of the log that fits into memory becomes a run, which has only the
 * last write of each key. If that is a renewal, the last put before it stays too.
 */
import { ShiplogError } from '../../base/errors.ts';
import { MIB } from '../../base/limits.ts';
import { OperationCursor } from '../../protocol/operation-codec.ts';
import type { Batch } from '../../protocol/operation.ts';
import { WRITE_KINDS } from '../../protocol/write-level.ts';
import { type LoggedIdempotencyRecord, idempotencyRecordAt } from '../../storage/sqlite/idempotency-table.ts';
import type { LoadedRecords, LoadedRow, LoadedState } from '../../storage/sqlite/table-loader.ts';
import { stateAfter } from '../../storage/table/state-after.ts';
import type { LoggedOperation, RunEntry, RunFile, RunReader } from './run-file.ts';

const RUN_BYTES = 48 * MIB;
/** About this much memory goes to each operation of a run, besides its bytes. */
const OPERATION_OVERHEAD_BYTES = 160;
/** Rows and idempotency records go to the table in groups of about this size. */
const GROUP_BYTES = 256 * 1024;

interface Write extends LoggedOperation {
  /** The last put of the key in this run, if this write is not one. */
  readonly earlierPut: Write | undefined;
  readonly kind: 'put' | 'renew' | 'delete';
}

interface Run {
  readonly reader: RunReader;
  /** Later runs have higher numbers. */
  readonly number: number;
}

export class SortedLog {
  /** The state after the added batches. */
  state: LoadedState;
  /** The time of the last batch. */
  lastWallMs: number | undefined;
  readonly #file: RunFile;
  readonly #runBytes: number;
  #writes = new Map<string, Write>();
  #records: LoggedOperation[] = [];
  #gatheredBytes = 0;
  /** The runs that have writes left. The one with the next write is last. */
  readonly #runs: Run[] = [];
  readonly #recordRuns: { readonly reader: RunReader; readonly wallMs: number }[] = [];
  #orphanLsn: number | undefined;

  constructor(file: RunFile, snapshot: LoadedState, runBytes = RUN_BYTES) {
    this.#file = file;
    this.state = snapshot;
    this.#runBytes = runBytes;
  }

  get isRunFull(): boolean {
    return this.#gatheredBytes >= this.#runBytes;
  }

  add(batch: Batch): void {
    const { payload, firstLsn } = batch;
    let { writeLevel = 0 } = this.state;
    const cursor = new OperationCursor(payload);
    for (let lsn = firstLsn; cursor.next(); lsn += 1) {
      const { start, end, keyStart, valueStart } = cursor;
      if (cursor.isData) {
        const key = payload.toString('latin1', keyStart, valueStart);
        const kind = kindOf(cursor);
        const earlier = kind === 'put' ? undefined : this.#writes.get(key);
        const earlierPut = earlier?.kind === 'put' ? earlier : earlier?.earlierPut;
        this.#writes.set(key, { key, lsn, payload, start, end, kind, earlierPut });
        if (cursor.isPagePut) writeLevel = Math.max(writeLevel, WRITE_KINDS.pages.level);
      } else if (cursor.isIdempotencyRecord) {
        this.#records.push({ key: '', lsn, payload, start, end });
        writeLevel = Math.max(writeLevel, cursor.upgradeLevel ?? 0);
      }
      this.#gatheredBytes += end - start + OPERATION_OVERHEAD_BYTES;
    }
    this.state = { ...stateAfter(this.state, batch), writeLevel };
    this.lastWallMs = batch.wallMs;
  }

  /** Writes the batches that were added since the last call. */
  async endRun(): Promise<void> {
    const sorted: Write[] = [];
    for (const key of [...this.#writes.keys()].sort()) {
      const write = this.#writes.get(key)!;
      if (write.kind === 'renew' && write.earlierPut !== undefined) sorted.push(write.earlierPut);
      sorted.push(write);
    }
    this.#enqueue({ reader: await this.#file.append(sorted), number: this.#recordRuns.length });
    if (this.lastWallMs !== undefined) {
      this.#recordRuns.push({ reader: await this.#file.append(this.#records), wallMs: this.lastWallMs });
    }
    this.#writes = new Map();
    this.#records = [];
    this.#gatheredBytes = 0;
  }

  /**
   * Yields the rows after the log, in key order.
   * @throws ShiplogError `archive-damaged`; the signal's reason.
   */
  async *mergeWith(
    snapshot: AsyncIterable<readonly LoadedRow[]>,
    signal: AbortSignal,
  ): AsyncGenerator<readonly LoadedRow[]> {
    for await (const rows of snapshot) yield* this.#merge(rows, signal);
    yield* this.#merge([undefined], signal);
    // This comes last, because damage to the snapshot would explain it, and an earlier snapshot may then serve.
    if (this.#orphanLsn !== undefined) throw orphanRenewal(this.#orphanLsn);
  }

  /** Yields the idempotency records in log order. */
  async *records(): AsyncGenerator<LoadedRecords> {
    for (const { reader, wallMs } of this.#recordRuns) {
      while (reader.key !== undefined) {
        const records: LoggedIdempotencyRecord[] = [];
        for (await reader.load(); reader.entry !== undefined; reader.advance()) {
          const { bytes, cursor, lsn } = reader.entry;
          records.push(idempotencyRecordAt(bytes, cursor, lsn));
        }
        yield { records, wallMs };
      }
    }
  }

  /** Merges rows with the writes up to their last key. Undefined stands for a row behind all keys. */
  async *#merge(
    rows: readonly (LoadedRow | undefined)[],
    signal: AbortSignal,
  ): AsyncGenerator<readonly LoadedRow[]> {
    let merged: LoadedRow[] = [];
    let mergedBytes = 0;
    for (let index = 0; index < rows.length;) {
      const rowKey = rows[index]?.key.toString('latin1');
      const writtenKey = this.#nextKey;
      const isRowNext = writtenKey === undefined || (rowKey !== undefined && rowKey <= writtenKey);
      const key = isRowNext ? rowKey : writtenKey;
      let row = isRowNext ? rows[index] : undefined;
      if (isRowNext) index += 1;
      while (key !== undefined && this.#nextKey === key) {
        const run = this.#runs.pop()!;
        row = this.#rowAfter(row, run.reader.entry ?? (await run.reader.load()));
        run.reader.advance();
        this.#enqueue(run);
      }
      if (row === undefined) continue;
      merged.push(row);
      mergedBytes += row.key.length + row.value.length;
      if (mergedBytes < GROUP_BYTES) continue;
      yield merged;
      signal.throwIfAborted();
      merged = [];
      mergedBytes = 0;
    }
    yield merged;
  }

  get #nextKey(): string | undefined {
    return this.#runs.at(-1)?.reader.key;
  }

  #rowAfter(row: LoadedRow | undefined, { bytes, cursor, lsn }: RunEntry): LoadedRow | undefined {
    const { keyStart, valueStart, end, expiresAtMs, isBinary } = cursor;
    if (cursor.isPut) {
      const key = bytes.subarray(keyStart, valueStart);
      return { key, value: bytes.subarray(valueStart, end), isBinary, lsn, expiresAtMs };
    }
    if (!cursor.isRenewal) return undefined;
    if (row === undefined) this.#orphanLsn ??= lsn;
    return row && { ...row, lsn, expiresAtMs };
  }

  #enqueue(run: Run): void {
    const { key } = run.reader;
    if (key === undefined) return;
    let [low, high] = [0, this.#runs.length];
    while (low < high) {
      const middle = (low + high) >>> 1;
      const { reader, number } = this.#runs[middle]!;
      if (reader.key! > key || (reader.key === key && number > run.number)) low = middle + 1;
      else high = middle;
    }
    this.#runs.splice(low, 0, run);
  }
}

export function orphanRenewal(lsn: number): ShiplogError {
  return new ShiplogError('archive-damaged', `the log renews a key at LSN ${lsn} that the snapshot lacks`);
}

function kindOf({ isPut, isRenewal }: OperationCursor): Write['kind'] {
  if (isPut) return 'put';
  return isRenewal ? 'renew' : 'delete';
}
