/** Describes the tables and indexes of a file, and checks their records. */
import type { Database } from 'better-sqlite3';
import { LIMITS } from '../../../../base/limits.ts';
import { PAGE_MARK, isPageKeyAt } from '../../../../protocol/pages.ts';
import { digestWithExpiry, hashWithAsciiKey } from '../../../../protocol/row.ts';
import { checkRow, checksumOf, hashedValueOf, marksBinary } from '../../format/row-checksum.ts';
import { BUCKET_BITS, BUCKET_INDEX_NAME, DEADLINE_INDEX_NAME } from '../../format/table-migration.ts';
import { EntryChecksum } from './entry-checksum.ts';
import { FIELD_TYPE, type RecordReader } from './record-reader.ts';
import { ensure } from './unexpected-content.ts';

export type Tree = TableTree | IndexTree;

export interface TreeChecks {
  /** True to prove what `PRAGMA integrity_check` does. False, as `quick_check`, only counts the entries of an index. */
  readonly comparesIndexes: boolean;
  /** Checks each row against its checksum. The file must have the current format. */
  readonly checksRows?: boolean;
}

/** The columns of the table `kv`. */
const KV = { key: 0, value: 1, lsn: 2, expiresAtMs: 3, checksum: 4 } as const;
/** What `PRAGMA index_xinfo` gives in place of a column's number. */
const NO_COLUMN = { rowId: -1, expression: -2 } as const;

const TYPES_OF_COLUMN: Readonly<Record<string, number>> = {
  INT: FIELD_TYPE.integer,
  INTEGER: FIELD_TYPE.integer,
  TEXT: FIELD_TYPE.text,
  BLOB: FIELD_TYPE.blob,
  ANY: FIELD_TYPE.integer | FIELD_TYPE.text | FIELD_TYPE.blob,
};

interface IndexRule {
  readonly includes?: (row: RecordReader) => boolean;
  readonly expression?: (row: RecordReader) => number;
}

const MARK_BYTES = Buffer.from(PAGE_MARK);
const expires = (row: RecordReader): boolean => row.types[KV.expiresAtMs] !== FIELD_TYPE.null;

/** The conditions and expressions of the indexes of all formats. SQLite reports their plain columns. */
const INDEX_RULES: Readonly<Record<string, IndexRule>> = {
  [DEADLINE_INDEX_NAME]: { includes: expires },
  [BUCKET_INDEX_NAME]: {
    includes: expires,
    expression: (row) => Math.floor(row.integers[KV.expiresAtMs]! / 2 ** BUCKET_BITS),
  },
  kv_marked: {
    includes: ({ bytes, offsets }) => bytes.subarray(offsets[KV.key], offsets[KV.value]).includes(MARK_BYTES),
    expression: ({ bytes, offsets }) => Number(isPageKeyAt(bytes, offsets[KV.key]!, offsets[KV.value]!)),
  },
};

/** Returns the trees by their root pages. The database must have passed `assertSchema`. */
export function readTrees(
  database: Database,
  { comparesIndexes, checksRows = false }: TreeChecks,
): ReadonlyMap<number, Tree> {
  const objects = database
    .prepare<[], { type: string; name: string; rootpage: number }>(
      "SELECT type, name, rootpage FROM sqlite_schema UNION ALL SELECT 'table', 'sqlite_schema', 1",
    )
    .all();
  const trees = new Map<number, Tree>();
  for (const { name, rootpage } of objects.filter(({ type }) => type === 'table')) {
    const indexes = (database.pragma(`index_list(${quoted(name)})`) as IndexInfo[]).map((info) => {
      const index = new IndexTree(database, info, comparesIndexes);
      trees.set(objects.find((object) => object.name === info.name)?.rootpage ?? 0, index);
      return index;
    });
    trees.set(rootpage, new TableTree(database, name, indexes, checksRows && name === 'kv'));
  }
  ensure(trees.size === objects.length && objects.every(({ rootpage }) => trees.has(rootpage)));
  return trees;
}

export class TableTree {
  readonly isTable = true;
  readonly #indexes: readonly IndexTree[];
  /** A mask of the types that each column allows. */
  readonly #columnTypes: readonly number[];
  readonly #isValid: (row: RecordReader, rowId: number) => boolean;
  readonly #checksRows: boolean;

  constructor(database: Database, name: string, indexes: readonly IndexTree[], checksRows: boolean) {
    this.#checksRows = checksRows;
    this.#indexes = indexes;
    this.#columnTypes = (database.pragma(`table_info(${quoted(name)})`) as ColumnInfo[]).map(typesOf);
    this.#isValid = rowRuleOf(database, name);
  }

  addRow(row: RecordReader, rowId: number): void {
    ensure(row.fieldCount === this.#columnTypes.length && this.#isValid(row, rowId));
    for (let field = 0; field < row.fieldCount; field += 1) {
      ensure((row.types[field]! & this.#columnTypes[field]!) !== 0);
    }
    if (this.#checksRows) checkStoredRow(row);
    for (const index of this.#indexes) index.expectRow(row, rowId);
  }
}

export class IndexTree {
  readonly isTable = false;
  /** Each entry must sort after the previous one by this many fields. A unique index leaves out the row id. */
  readonly orderedFieldCount: number;
  readonly isCompared: boolean;
  readonly #columns: readonly number[];
  readonly #rule: IndexRule;
  readonly #expected = new EntryChecksum();
  readonly #found = new EntryChecksum();
  #missingCount = 0;

  constructor(database: Database, { name, unique, partial }: IndexInfo, isCompared: boolean) {
    const columns = database.pragma(`index_xinfo(${quoted(name)})`) as IndexColumnInfo[];
    this.#columns = columns.map(({ cid }) => cid);
    this.#rule = INDEX_RULES[name] ?? {};
    this.orderedFieldCount = columns.length - unique;
    this.isCompared = isCompared;
    ensure(columns.every(({ desc, coll }) => desc === 0 && coll === 'BINARY'));
    ensure((partial === 1) === (this.#rule.includes !== undefined));
    ensure(this.#columns.includes(NO_COLUMN.expression) === (this.#rule.expression !== undefined));
  }

  get matchesRows(): boolean {
    return this.#missingCount === 0 && this.#found.equals(this.#expected);
  }

  expectRow(row: RecordReader, rowId: number): void {
    if (this.#rule.includes?.(row) === false) return;
    this.#missingCount += 1;
    if (!this.isCompared) return;
    for (const column of this.#columns) {
      if (column === NO_COLUMN.rowId) this.#expected.addInteger(rowId);
      else if (column === NO_COLUMN.expression) this.#expected.addInteger(this.#rule.expression!(row));
      else this.#expected.addField(row, column);
    }
    this.#expected.endEntry();
  }

  addEntry(entry: RecordReader): void {
    ensure(entry.fieldCount === this.#columns.length);
    for (let field = 0; field < entry.fieldCount; field += 1) this.#found.addField(entry, field);
    this.#found.endEntry();
    this.countEntries(1);
  }

  countEntries(count: number): void {
    this.#missingCount -= count;
  }
}

interface ColumnInfo {
  readonly type: string;
  readonly notnull: number;
  readonly pk: number;
}

interface IndexInfo {
  readonly name: string;
  readonly unique: number;
  readonly partial: number;
}

interface IndexColumnInfo {
  readonly cid: number;
  readonly desc: number;
  readonly coll: string;
}

function typesOf({ type, notnull, pk }: ColumnInfo): number {
  // Such a column is the row id, and the record holds NULL in its place.
  if (pk === 1 && type === 'INTEGER') return FIELD_TYPE.null;
  return (TYPES_OF_COLUMN[type] ?? 0) | (notnull === 1 ? 0 : FIELD_TYPE.null);
}

/** Mirrors the CHECK constraint of `applied`, and the limits that database-file.ts puts on `kv`. */
function rowRuleOf(database: Database, table: string): (row: RecordReader, rowId: number) => boolean {
  if (table === 'applied') return (_row, rowId) => rowId === 1;
  if (table !== 'kv') return () => true;
  const lsn = database.prepare<[], number>('SELECT lsn FROM applied').pluck().get() ?? 0;
  return (row) =>
    row.integers[KV.lsn]! <= lsn &&
    row.integers[KV.expiresAtMs]! >= 0 &&
    row.sizeOf(KV.key) <= LIMITS.keyBytesMax &&
    row.sizeOf(KV.value) <= LIMITS.valueBytesMax;
}

/** @throws DamagedRowError */
function checkStoredRow(row: RecordReader): void {
  const { bytes, offsets, integers } = row;
  const keyStart = offsets[KV.key]!;
  const keyEnd = offsets[KV.value]!;
  const checksum = integers[KV.checksum]!;
  const isBinary = marksBinary(checksum);
  const value = hashedValueOf(bytes.subarray(keyEnd, offsets[KV.lsn]), isBinary);
  const lsn = integers[KV.lsn]!;
  const expiresAtMs = expires(row) ? integers[KV.expiresAtMs]! : null;
  const hash = hashWithAsciiKey({ value, lsn }, bytes, keyStart, keyEnd);
  if (hash !== undefined && checksumOf(digestWithExpiry(hash, expiresAtMs), isBinary) === checksum) return;
  checkRow({ key: bytes.toString('utf8', keyStart, keyEnd), value, lsn, expiresAtMs }, checksum);
}

function quoted(name: string): string {
  return `'${name.replaceAll("'", "''")}'`;
}
