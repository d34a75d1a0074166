/** The thread's side of a `TableCopy`: the rows of one log position, which it hands out in pages, in key order. */
import type { Database } from 'better-sqlite3';
import type { ExternalSort } from '../../../env/sort/external-sort.ts';
import type { SortedRecord } from '../../../env/sort/run.ts';
import { boundsOf } from '../../../protocol/key-range.ts';
import { RECORD_KIND, readRowRecord } from '../../table/read/row-record.ts';
import type { RowTuple } from '../format/row-columns.ts';
import { checkEpochs, readAppliedRecord } from '../format/schema.ts';
import { sortRows } from './sorted-rows.ts';
import {
  type CopiedTable,
  type CopyRequest,
  type KeyedRowsPage,
  type KeyedRowsRequest,
  PAGE_LENGTH_MAX,
  PAGE_ROWS_MAX,
} from '../store-calls.ts';

export class SortedCopy {
  readonly table: CopiedTable;
  readonly #rows: ExternalSort;
  readonly #readings = new Map<number, AsyncIterator<KeyedRowsPage, KeyedRowsPage>>();

  static async of(database: Database, { path, prefix }: CopyRequest): Promise<SortedCopy> {
    database.exec('BEGIN');
    try {
      const applied = readAppliedRecord(database);
      checkEpochs(database);
      const { sort, rowCount } = await sortRows(database, {
        path,
        bounds: prefix === '' ? undefined : boundsOf({ prefix }),
        checksRows: true,
      });
      return new SortedCopy({ ...applied, rowCount }, sort);
    } finally {
      if (database.inTransaction) database.exec('ROLLBACK');
    }
  }

  private constructor(table: CopiedTable, rows: ExternalSort) {
    this.table = table;
    this.#rows = rows;
  }

  async nextPage({ readingId }: KeyedRowsRequest): Promise<KeyedRowsPage> {
    const pages = this.#readings.get(readingId) ?? this.#pages();
    this.#readings.set(readingId, pages);
    return (await pages.next()).value;
  }

  async close(): Promise<void> {
    await this.#rows.clear();
  }

  async *#pages(): AsyncGenerator<KeyedRowsPage, KeyedRowsPage> {
    let rows: RowTuple[] = [];
    let length = 0;
    for await (const records of this.#rows.sorted()) {
      for (const row of records.map(tupleOf)) {
        const [key, value] = row;
        rows.push(row);
        length += key.length + value.length;
        if (rows.length < PAGE_ROWS_MAX && length < PAGE_LENGTH_MAX) continue;
        yield { rows, isLast: false };
        rows = [];
        length = 0;
      }
    }
    return { rows, isLast: true };
  }
}

function tupleOf(record: SortedRecord): RowTuple {
  const { key, kind, value, lsn, expiresAtMs } = readRowRecord(record);
  // A view would take all of its chunk along to the main thread.
  const sent = kind === RECORD_KIND.text ? value.toString() : Buffer.from(new Uint8Array(value).buffer);
  return [key.toString(), sent, lsn, expiresAtMs];
}
