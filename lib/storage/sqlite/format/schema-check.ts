import type { Database } from 'better-sqlite3';
import { ShiplogError } from '../../../base/errors.ts';
import { hex32 } from '../../../base/integers.ts';
import { APPLICATION_ID, MARKED_INDEX, TABLE_FORMAT, hasHadPages } from './schema.ts';
import { formatOf, schemaOfFormat } from './table-migration.ts';

/**
 * Throws unless the file is a Shiplog database of a known format. Extra tables, triggers and views are
 * refused too: a snapshot comes from another machine, and a trigger in it would run on this node.
 * @throws ShiplogError `data-directory-invalid`.
 */
export function assertSchema(database: Database, path: string): void {
  const applicationId = database.pragma('application_id', { simple: true }) as number;
  if (applicationId !== APPLICATION_ID) {
    throw new ShiplogError(
      'data-directory-invalid',
      `${path} is no Shiplog database: its application id is 0x${hex32(applicationId)}, ` +
        `expected 0x${hex32(APPLICATION_ID)}`,
    );
  }
  const format = formatOf(database);
  if (format < 1 || format > TABLE_FORMAT) {
    throw new ShiplogError(
      'data-directory-invalid',
      `${path} has format ${format}, this version of Shiplog reads up to ${TABLE_FORMAT}: ` +
        (format > TABLE_FORMAT ? 'run the newer Shiplog that wrote it' : 'it was never completely written'),
    );
  }
  // List the schema objects. Leave out the two indexes that SQLite creates by itself, which have no SQL text
  // to compare. Excluding them by name is safe: SQLite lets no other object take these names.
  const found = database
    .prepare<[], { name: string; sql: string | null }>(
      "SELECT name, sql FROM sqlite_schema WHERE name NOT IN ('sqlite_autoindex_kv_1', " +
        "'sqlite_autoindex_answers_1')",
    )
    .all();
  const expected = schemaOfFormat(database);
  if (hasHadPages(database)) expected.set('kv_marked', MARKED_INDEX);
  const foreign = found.find((entry) => expected.get(entry.name) !== entry.sql);
  if (foreign !== undefined || found.length !== expected.size) {
    throw new ShiplogError(
      'data-directory-invalid',
      `${path} has other tables than a Shiplog database: ` +
        (foreign?.name ?? `${found.length}, expected ${expected.size}`),
    );
  }
}
