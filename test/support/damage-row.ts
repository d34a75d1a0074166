import { closeSync, openSync, readFileSync, writeSync } from 'node:fs';
import Database from 'better-sqlite3';
import type { Value } from '../../lib/protocol/value.ts';
import { checksumOfRow } from '../../lib/storage/sqlite/format/row-checksum.ts';
import { VALUE_FIELD } from '../../lib/storage/sqlite/format/row-columns.ts';
import type { NodeProcess } from './cluster.ts';

/** Replaces a text value in a node's table, or removes its row, past all the node's checks. The node restarts for it. */
export async function damageRow(node: NodeProcess, key: string, value: string | undefined): Promise<void> {
  await node.stop();
  const database = new Database(await node.databasePath());
  if (value === undefined) database.prepare('DELETE FROM kv WHERE key = ?').run(key);
  else database.prepare('UPDATE kv SET value = ? WHERE key = ?').run(value, key);
  renewChecksums(database);
  database.close();
  await node.restart();
}

/** Makes the rows that a test has written by SQL pass their checks. */
export function renewChecksums(database: Database.Database): void {
  database.function('checksum', (key: string, value: Value, lsn: number, expiresAtMs: number | null) =>
    checksumOfRow({ key, value, lsn, expiresAtMs }),
  );
  database.exec(`UPDATE kv SET digest = checksum(key, ${VALUE_FIELD}, lsn, expires_at_ms)`);
}

/** Changes a database behind the back of its node. Returns the number of changed rows. */
export function changeTable(path: string, sql: string): number {
  const database = new Database(path);
  try {
    return database.prepare(sql).run().changes;
  } finally {
    database.close();
  }
}

/** This process must not have the file open in SQLite. */
export function flipBit(path: string, offset: number, bit = 0): void {
  const byte = readFileSync(path)[offset];
  if (byte === undefined) return;
  const file = openSync(path, 'r+');
  writeSync(file, Uint8Array.of(byte ^ (1 << bit)), 0, 1, offset);
  closeSync(file);
}

const PAGE_BYTES = 4096;
const PAGE_TYPES = { index: [0x02, 0x0a], table: [0x0d] };

/** Returns the offsets at which a text occurs in the pages of a database's indexes, or in those of its rows. */
export function offsetsOf(path: string, text: string, tree: keyof typeof PAGE_TYPES): number[] {
  const content = readFileSync(path);
  const offsets = [];
  for (let at = content.indexOf(text); at >= 0; at = content.indexOf(text, at + 1)) {
    if (PAGE_TYPES[tree].includes(content[at - (at % PAGE_BYTES)]!)) offsets.push(at);
  }
  return offsets;
}

/** Flips a bit in the first byte of a key, in the key index or in the key's row. */
export function flipKey(path: string, key: string, tree: keyof typeof PAGE_TYPES): void {
  const offsets = offsetsOf(path, key, tree);
  if (offsets.length === 0) throw new Error(`${path} has no ${key} in its ${tree}`);
  // Unused parts of pages may have old copies.
  for (const offset of offsets) flipBit(path, offset);
}
