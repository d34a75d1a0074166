import type { Database, Statement } from 'better-sqlite3';

const statements = new WeakMap<Database, Map<string, Statement>>();

/** Prepares each text once for a connection. The cache needs no limit, because only a few SQL texts exist. */
export function statementOf<Row>(database: Database, sql: string): Statement<unknown[], Row> {
  const known = statements.get(database) ?? new Map<string, Statement>();
  statements.set(database, known);
  const statement = known.get(sql) ?? database.prepare(sql);
  known.set(sql, statement);
  return statement as Statement<unknown[], Row>;
}
