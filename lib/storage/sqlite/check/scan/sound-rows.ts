/**
 * Finds the sound rows of a damaged database. SQLite reaches a row only through the pages above it, so one bad page
 * can hide the whole table. This takes each leaf as it comes, and knows a row of `kv` by its checksum.
 */
import type { KeyedRow } from '../../../../protocol/row.ts';
import { unlessDamaged } from '../../../table/check/table-damage.ts';
import { checkedRow } from '../../format/row-columns.ts';
import { marksBinary } from '../../format/row-checksum.ts';
import { BtreePage, PAGE_NUMBER_BYTES } from './btree-page.ts';
import { CommittedPages } from './committed-pages.ts';
import { PAGE_BYTES } from './page-file.ts';
import { FIELD_TYPE, RecordReader } from './record-reader.ts';
import { UnexpectedContent, ensure } from './unexpected-content.ts';

const TABLE_LEAF = 0x0d;
const FIELD = { key: 0, value: 1, lsn: 2, expiresAtMs: 3, checksum: 4, count: 5 } as const;
const FILE_HEADER = { firstTrunk: 32, freePageCount: 36 } as const;
/** A trunk of the free list begins with the number of the next one. */
const TRUNK = { leafCount: 4, leaves: 8 } as const;

/** This process must have no connection to the file: see sqlite-connection.ts. */
export function* soundRowsOf(path: string): Generator<KeyedRow, void> {
  using pages = new CommittedPages(path);
  const freePages = freePagesOf(pages);
  const record = new RecordReader();
  for (let number = 2; number <= pages.pageCount; number += 1) {
    const bytes = freePages.has(number) ? undefined : pages.page(number);
    const leaf = bytes?.[0] === TABLE_LEAF ? unlessMalformed(() => new BtreePage(number, bytes)) : undefined;
    if (leaf === undefined) continue;
    // A damaged pointer may lead to another cell, whose row must not count twice.
    const keys = new Set<string>();
    for (let cell = 0; cell < leaf.cellCount; cell += 1) {
      const row = unlessMalformed(() => {
        leaf.goTo(cell);
        record.read(recordOf(leaf, pages), 0, leaf.recordBytes);
        return rowOf(record);
      });
      if (row === undefined || keys.has(row.key)) continue;
      keys.add(row.key);
      yield row;
    }
  }
}

/** A free page may still hold deleted rows, with valid checksums. */
function freePagesOf(pages: CommittedPages): ReadonlySet<number> {
  const free = new Set<number>();
  const header = pages.page(1);
  if (header === undefined) return free;
  let number = header.readUInt32BE(FILE_HEADER.firstTrunk);
  while (free.size < header.readUInt32BE(FILE_HEADER.freePageCount) && !free.has(number)) {
    const trunk = pages.page(number);
    if (trunk === undefined) break;
    free.add(number);
    const end = Math.min(PAGE_BYTES, TRUNK.leaves + PAGE_NUMBER_BYTES * trunk.readUInt32BE(TRUNK.leafCount));
    for (let at: number = TRUNK.leaves; at < end; at += PAGE_NUMBER_BYTES) free.add(trunk.readUInt32BE(at));
    number = trunk.readUInt32BE(0);
  }
  return free;
}

/** Returns the record of the leaf's chosen cell, with the part that lies in overflow pages. */
function recordOf(leaf: BtreePage, pages: CommittedPages): Buffer {
  const local = leaf.bytes.subarray(leaf.recordStart, leaf.recordStart + leaf.localBytes);
  if (leaf.localBytes === leaf.recordBytes) return local;
  const whole = Buffer.allocUnsafe(leaf.recordBytes);
  for (let at = local.copy(whole), number = leaf.overflowPage; at < whole.length;) {
    const page = pages.page(number);
    ensure(page !== undefined);
    at += page.copy(whole, at, PAGE_NUMBER_BYTES);
    number = page.readUInt32BE(0);
  }
  return whole;
}

function rowOf({ bytes, fieldCount, types, integers, offsets }: RecordReader): KeyedRow | undefined {
  if (fieldCount !== FIELD.count || types[FIELD.key] !== FIELD_TYPE.text) return undefined;
  const key = bytes.toString('utf8', offsets[FIELD.key], offsets[FIELD.key + 1]);
  const stored = bytes.subarray(offsets[FIELD.value], offsets[FIELD.value + 1]);
  const checksum = integers[FIELD.checksum]!;
  const value = marksBinary(checksum) ? stored : stored.toString();
  const expiresAtMs = types[FIELD.expiresAtMs] === FIELD_TYPE.null ? null : integers[FIELD.expiresAtMs]!;
  return unlessDamaged(
    () => checkedRow(key, [value, integers[FIELD.lsn]!, expiresAtMs, checksum]),
    undefined,
  );
}

function unlessMalformed<Result>(read: () => Result): Result | undefined {
  try {
    return read();
  } catch (error) {
    if (error instanceof UnexpectedContent) return undefined;
    throw error;
  }
}
