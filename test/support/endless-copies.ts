/**
 * To be loaded into a process with `--import`: a copy of the table never comes to its end there, as that of a
 * large one on a slow disk.
 */
import SqliteDatabase, { type Database, type Statement } from 'better-sqlite3';

const { prototype } = SqliteDatabase;
const { prepare } = prototype;
prototype.prepare = function (this: Database, source: string): Statement {
  const statement = prepare.call(this, source) as Statement;
  if (!source.startsWith('VACUUM INTO')) return statement;
  return {
    run: (path: string) => {
      statement.run(path);
      Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0);
    },
  } as unknown as Statement;
} as typeof prepare;
