/** Finds the large collections of a table that lack a page. It reads only those collections. */
import { COLLECTION_MARK } from '../../protocol/collection-mark.ts';
import { DamageSearch, type DamagedCollections } from '../../protocol/damage-search.ts';
import { upperBoundOf } from '../../protocol/key-range.ts';
import { PAGE_MARK, isAmongPages } from '../../protocol/pages.ts';
import { WITHIN_BOUNDS } from '../sqlite/check/key-index.ts';
import type { openReader } from '../sqlite/format/sqlite-connection.ts';

/** The SQL condition for a row that is a collection, or a page of one. */
const IS_COLLECTION = `substr(CAST(value AS BLOB), 1, ${COLLECTION_MARK.length}) = x'${Buffer.from(COLLECTION_MARK).toString('hex')}'`;

/** @param rootKeys has the key of each row that names pages, in any order. */
export function findDamagedCollections(
  database: ReturnType<typeof openReader>,
  rootKeys: readonly string[],
): DamagedCollections | undefined {
  const search = new DamageSearch();
  const rows = database
    .prepare<[Buffer, Buffer], [string, Buffer]>(
      `SELECT key, CAST(value AS BLOB) FROM kv WHERE ${WITHIN_BOUNDS} AND ${IS_COLLECTION} ORDER BY key`,
    )
    .raw();
  let readKey: string | undefined;
  for (const root of rootKeys.map((key) => Buffer.from(key)).sort((one, other) => one.compare(other))) {
    // An index page, or a root that sorts among the pages of the previous one, has been read with those.
    if (readKey !== undefined && isAmongPages(root.toString(), readKey)) continue;
    readKey = root.toString();
    const end = upperBoundOf(readKey + PAGE_MARK[0]!);
    for (const [key, value] of rows.iterate(root, end)) search.add(key, value);
  }
  return search.finish();
}
