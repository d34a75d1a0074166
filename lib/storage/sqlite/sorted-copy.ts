/** The thread's side of a `TableCopy`: the rows of one log position, which it hands out in pages, in key order. */
import type { Database } from 'better-sqlite3';
import type { ExternalSort } from '../../env/sort/external-sort.ts';
import type { SortedRecord } from '../../env/sort/run.ts';
import { boundsOf } from '../../protocol/key-range.ts';
import { RECORD_KIND, readRowRecord } from '../table/row-record.ts';
import type { RowTuple } from './row-columns.ts';
import { formatOf, readAppliedRecord } from './schema.ts';
import { sortRows } from './sorted-rows.ts';
import {
  type CopiedTable,
  type CopyRequest,
  type KeyedRowsPage,
  type KeyedRowsRequest,
  PAGE_LENGTH_MAX,
  PAGE_ROWS_MAX,
} from './store-calls.ts';

export class SortedCopy {
  readonly table: CopiedTable;
  readonly #sort: ExternalSort;
  readonly #readings = new Map<number, AsyncIterator<KeyedRowsPage, KeyedRowsPage>>();

  static async of(database: Database, { path, prefix }: CopyRequest): Promise<SortedCopy> {
    database.exec('BEGIN');
    try {
      const applied = { ...readAppliedRecord(database), writeLevel: formatOf(database) };
      const bounds = prefix === '' ? undefined : boundsOf({ prefix });
      const { sort, rowCount } = await sortRows(database, { path, bounds });
      return new SortedCopy({ ...applied, rowCount }, sort);
    } finally {
      if (database.inTransaction) database.exec('ROLLBACK');
    }
  }

  private constructor(table: CopiedTable, sort: ExternalSort) {
    this.table = table;
    this.#sort = sort;
  }

  async nextPage({ readingId, prefix }: KeyedRowsRequest): Promise<KeyedRowsPage> {
    const pages = this.#readings.get(readingId) ?? this.#pages(Buffer.from(prefix).toString('latin1'));
    this.#readings.set(readingId, pages);
    return (await pages.next()).value;
  }

  close(): Promise<void> {
    return this.#sort.clear();
  }

  async *#pages(latin1Prefix: string): AsyncGenerator<KeyedRowsPage, KeyedRowsPage> {
    let rows: RowTuple[] = [];
    let length = 0;
    for await (const records of this.#sort.sorted()) {
      for (const record of records) {
        if (!record.key.startsWith(latin1Prefix)) continue;
        rows.push(tupleOf(record));
        length += record.end - record.keyStart;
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
