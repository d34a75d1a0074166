/**
 * To be loaded into a process with `--import`: a copy of the table never comes to its end there, as that of a
 * large one on a slow disk. The process says on stderr when it gets there.
 */
import { writeSync } from 'node:fs';
import SqliteDatabase, { type Database, type Statement } from 'better-sqlite3';

const { prototype } = SqliteDatabase;
const { prepare } = prototype;
prototype.prepare = function (this: Database, source: string): Statement {
  const statement = prepare.call(this, source) as Statement;
  if (source.includes('key || value')) hang();
  if (!source.startsWith('VACUUM INTO')) return statement;
  return {
    run: (path: string) => {
      statement.run(path);
      hang();
    },
  } as unknown as Statement;
} as typeof prepare;

function hang(): void {
  writeSync(2, `${JSON.stringify({ message: 'the copy hangs' })}\n`);
  Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0);
}
