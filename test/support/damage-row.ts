import { globSync } from 'node:fs';
import Database from 'better-sqlite3';
import type { NodeProcess } from './cluster.ts';

/** Replaces a text value in a node's table, or removes its row, past all the node's checks. The node restarts for it. */
export async function damageRow(node: NodeProcess, key: string, value: string | undefined): Promise<void> {
  await node.stop();
  const database = new Database(globSync(`${node.dataDirectory}/**/store.sqlite`)[0]);
  if (value === undefined) database.prepare('DELETE FROM kv WHERE key = ?').run(key);
  else database.prepare('UPDATE kv SET value = ? WHERE key = ?').run(value, key);
  database.close();
  await node.restart();
}
