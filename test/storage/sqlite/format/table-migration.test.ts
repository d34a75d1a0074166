import { execFileSync } from 'node:child_process';
import { copyFileSync, existsSync, mkdirSync, readFileSync, rmSync, statSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import SqliteDatabase, { type Database } from 'better-sqlite3';
import { expect } from 'chai';
import { DiskFullError } from '../../../../lib/base/errors.ts';
import { freeBytesBeside } from '../../../../lib/env/disk/free-bytes.ts';
import { type Logger, SILENT_LOGGER } from '../../../../lib/env/observe/logger.ts';
import { verifyDatabaseFile } from '../../../../lib/storage/sqlite/check/database-file.ts';
import { MigrationLog } from '../../../../lib/storage/sqlite/format/migration-log.ts';
import {
  UNCHECKED_FIELDS,
  type UncheckedRow,
  checkedRow,
} from '../../../../lib/storage/sqlite/format/row-columns.ts';
import { openWriter } from '../../../../lib/storage/sqlite/format/sqlite-connection.ts';
import { SqliteStore, createSqliteDatabase } from '../../../../lib/storage/sqlite/sqlite-store.ts';
import { formatOf, migrateTable } from '../../../../lib/storage/sqlite/format/table-migration.ts';
import { rejectionOf } from '../../../env/rejection.ts';
import { makeTemporaryDirectory } from '../../../env/temporary-directory.ts';
import { FakeClock } from '../../../support/fake-clock.ts';
import { requires } from '../../../support/requires.ts';
import { TEST_CLUSTER_ID } from '../store-suite.ts';
import { BACK_TO_FORMAT_8, BACK_TO_FORMAT_13 } from '../worn-table.ts';

const FORMAT_7 = `${BACK_TO_FORMAT_8}; PRAGMA user_version = 7`;
const FORMAT_3 = `${FORMAT_7}; DROP TABLE renewed; PRAGMA user_version = 3`;
const FORMAT_2 = `${FORMAT_3}; DROP TABLE answers; PRAGMA user_version = 2`;
const NO_AUTO_VACUUM = 'PRAGMA auto_vacuum = NONE; VACUUM';

/** Each script takes a table of the current format back. */
const OLD_TABLES = {
  'format 1': `${FORMAT_2}; UPDATE kv SET expires_at_ms = NULL; DROP INDEX kv_by_deadline; PRAGMA user_version = 1`,
  'format 2': FORMAT_2,
  'format 2 without auto-vacuum': `${FORMAT_2}; ${NO_AUTO_VACUUM}`,
  'format 3': FORMAT_3,
  'format 5': `${FORMAT_3}; PRAGMA user_version = 5`,
  'format 7': FORMAT_7,
  'format 8': BACK_TO_FORMAT_8,
  'format 13 with the old index': `${BACK_TO_FORMAT_8}; PRAGMA user_version = 13`,
  'format 13': BACK_TO_FORMAT_13,
  'format 13 without auto-vacuum': `${BACK_TO_FORMAT_13}; ${NO_AUTO_VACUUM}`,
};

describe('the migration of a table', () => {
  let directory: Awaited<ReturnType<typeof makeTemporaryDirectory>>;
  let path: string;

  beforeEach(async () => {
    directory = await makeTemporaryDirectory();
    path = join(directory.path, 'table.sqlite');
  });
  afterEach(() => directory.remove());

  function inFile<Result>(use: (database: Database) => Result, file = path): Result {
    const database = new SqliteDatabase(file);
    try {
      return use(database);
    } finally {
      database.close();
    }
  }

  /** Row `k1` expires at 1 ms, and so on. */
  function create(script: string, rowCount = 2_000): void {
    createSqliteDatabase(path, { clusterId: TEST_CLUSTER_ID });
    inFile((database) =>
      database.exec(`PRAGMA synchronous = OFF;
        WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < ${rowCount})
        INSERT INTO kv SELECT 'k' || i, 'value', 0, i, NULL FROM n; ${script}`),
    );
  }

  const rowsOf = (database: Database): string =>
    JSON.stringify(database.prepare('SELECT key, value, lsn, expires_at_ms FROM kv').raw().all());
  const layoutOf = (database: Database): unknown[] => [
    formatOf(database),
    database.pragma('auto_vacuum', { simple: true }) !== 0,
    database.prepare('SELECT name, sql FROM sqlite_schema ORDER BY name').all(),
  ];

  function damagedKeysOf(database: Database): string[] {
    const select = database.prepare<[], UncheckedRow<[string]>>(`SELECT ${UNCHECKED_FIELDS}, key FROM kv`);
    return select
      .raw()
      .all()
      .flatMap((row) => {
        try {
          checkedRow(row[4], row);
          return [];
        } catch {
          return [row[4]];
        }
      });
  }

  function stepsOfOpening(file = path): string[] {
    const steps: string[] = [];
    openWriter(file, (step) => steps.push(step)).close();
    return steps;
  }

  for (const [name, script] of Object.entries(OLD_TABLES)) {
    it(`makes a table of ${name} like a new one, once, and keeps its rows`, () => {
      create(script);
      const fresh = join(directory.path, 'fresh.sqlite');
      createSqliteDatabase(fresh, { clusterId: TEST_CLUSTER_ID });
      const [rows, { ino }] = [inFile(rowsOf), statSync(path)];
      verifyDatabaseFile(path, 'all');

      expect(stepsOfOpening()).to.not.be.empty;
      verifyDatabaseFile(path, 'all');
      expect(inFile(layoutOf)).to.deep.equal(inFile(layoutOf, fresh));
      expect(inFile(rowsOf)).to.equal(rows);
      expect(inFile(damagedKeysOf)).to.deep.equal([]);
      expect(statSync(path).ino, 'another file would look like a restored backup').to.equal(ino);
      expect([...stepsOfOpening(), ...stepsOfOpening(fresh)]).to.deep.equal([]);
    });
  }

  it('reports its steps, after which the store finds the expired keys', async () => {
    create(OLD_TABLES['format 2 without auto-vacuum']);
    const lines: string[] = [];
    const logger: Logger = {
      ...SILENT_LOGGER,
      info: (text, fields) => lines.push(`${text} ${fields?.['step']}`),
    };
    let isAnnounced = false;
    const store = await SqliteStore.open({ path, logger, onMigration: () => (isAnnounced = true) });
    const due = await store.dueKeys(2, 10);
    await store.close();
    expect(due.map(({ key }) => key)).to.deep.equal(['k1', 'k2']);
    expect(lines.join()).to.match(/step 1 of 2.*step 2 of 2.*migrated the table/);
    expect(isAnnounced).to.equal(true);
  });

  it('gives no checksum to a row that was damaged before, and one to every other', () => {
    create(`${BACK_TO_FORMAT_13};
      UPDATE kv SET value = CAST(x'61ff' AS TEXT) WHERE key IN ('k1', 'k2');
      UPDATE kv SET digest = 1 WHERE key = 'k2';
      UPDATE kv SET value = char(65533) WHERE key = 'k3';
      UPDATE kv SET key = CAST(x'6bff' AS TEXT) WHERE key = 'k4';
      UPDATE kv SET value = 'typed' WHERE key = 'k5';
      UPDATE kv SET value = printf('%.*c', 5000000, 'v') WHERE key IN ('k7', 'k8')`);
    const file = readFileSync(path);
    // The record's header ends with the types of the last four columns. This bit makes the value a BLOB.
    file[file.indexOf('k5typed') - 4]! ^= 1;
    writeFileSync(path, file);
    stepsOfOpening();
    expect(inFile(damagedKeysOf)).to.deep.equal(['k1', 'k\ufffd', 'k5']);
  });

  it("gives the WAL's space back", () => {
    create(BACK_TO_FORMAT_13);
    const database = openWriter(path);
    const { size } = statSync(`${path}-wal`);
    database.close();
    expect(size).to.equal(0);
  });

  it('logs a long step again and again, until it ends', async () => {
    const [clock, times] = [new FakeClock(), [] as unknown[]];
    const logger: Logger = { ...SILENT_LOGGER, info: (_, fields) => times.push(fields?.['elapsedMs']) };
    {
      using log = new MigrationLog(path, logger, clock);
      log.noteStep('sorting');
      await clock.advance(25_000);
    }
    await clock.advance(25_000);
    expect(times).to.deep.equal([0, 10_000, 20_000]);
  });

  it("leaves the old index's pages to later transactions", () => {
    create(`UPDATE kv SET key = printf('%.200c', 'k') || key; ${BACK_TO_FORMAT_8}`);
    stepsOfOpening();
    expect(inFile((database) => database.pragma('freelist_count', { simple: true }))).to.be.above(50);
  });

  for (const [name, script, walEnd] of [
    ['checksums', FORMAT_2, -1],
    ['rewrite', OLD_TABLES['format 13 without auto-vacuum'], 50_000],
  ] as const) {
    it(`leaves the old table if a kill comes during the ${name}, and then begins again`, () => {
      create(script);
      const [layout, rows] = [inFile(layoutOf), inFile(rowsOf)];
      const killed = join(directory.path, 'killed.sqlite');
      inFile((database) => database.pragma('journal_mode = WAL'));
      copyFileSync(path, killed);
      inFile((reader) => {
        // An open read keeps the migration's pages in the WAL.
        reader.exec('BEGIN; SELECT * FROM applied');
        inFile((writer) => migrateTable(writer.exec('PRAGMA busy_timeout = 0'), () => {}));
        writeFileSync(`${killed}-wal`, readFileSync(`${path}-wal`).subarray(0, walEnd));
      });
      expect(inFile(layoutOf, killed)).to.deep.equal(layout);
      expect(stepsOfOpening(killed)).to.not.be.empty;
      expect(inFile(rowsOf, killed)).to.equal(rows);
    });
  }

  it('removes the copy that a crash of release 0.32 has left', () => {
    create('');
    writeFileSync(`${path}-next`, 'a part of the table');
    stepsOfOpening();
    expect(existsSync(`${path}-next`)).to.equal(false);
  });

  it('names the bytes that it needs if SQLite runs out of room, and changes nothing', () => {
    create(OLD_TABLES['format 1']);
    const layout = inFile(layoutOf);
    inFile((database) => {
      database.pragma('max_page_count = 1');
      expect(() => migrateTable(database, () => {})).to.throw(DiskFullError, /needs \d+ free bytes.*TMPDIR/);
    });
    expect(inFile(layoutOf)).to.deep.equal(layout);
  });

  // Two such rows fill a page exactly, so their checksums double the table. The WAL fits at first, but its checkpoint does not.
  const twoRowsPerPage = `UPDATE kv SET key = printf('%08d', rowid), value = printf('%.2023c', 'v'), expires_at_ms = NULL;
    ${BACK_TO_FORMAT_13}; VACUUM`;
  for (const [name, script, rowCount, freeBytes, shortage] of [
    ['format 8', OLD_TABLES['format 8'], 100_000, 2e6, "the data's disk has \\d+"],
    [
      'format 2 without auto-vacuum',
      OLD_TABLES['format 2 without auto-vacuum'],
      100_000,
      2e6,
      "the data's disk has \\d+",
    ],
    ['full pages', twoRowsPerPage, 2_000, 10e6, '.*the table grows'],
  ] as const) {
    it(`leaves a table of ${name} alone on a full disk, and succeeds with the bytes that it names (slow)`, async function () {
      requires(this, 'root', 'mount');
      const mountPoint = join(directory.path, 'mount');
      mkdirSync(mountPoint);
      execFileSync('mount', ['-t', 'tmpfs', '-o', 'size=32M', 'tmpfs', mountPoint]);
      try {
        path = join(mountPoint, 'table.sqlite');
        create(script, rowCount);
        const layout = inFile(layoutOf);
        const leaveFree = (bytes: number): void => {
          rmSync(join(mountPoint, 'filler'), { force: true });
          writeFileSync(join(mountPoint, 'filler'), Buffer.alloc(freeBytesBeside(path) - bytes));
        };
        leaveFree(freeBytes);
        const error = await rejectionOf(SqliteStore.open({ path }));
        expect(error).to.be.instanceOf(DiskFullError);
        expect(inFile(layoutOf)).to.deep.equal(layout);

        const [, neededBytes] = new RegExp(`needs (\\d+) free bytes, but ${shortage}`).exec(error.message)!;
        // SQLite's shared memory takes a little before the migration measures.
        leaveFree(Number(neededBytes) + 65_536);
        await (await SqliteStore.open({ path })).close();
        expect(inFile(formatOf)).to.equal(14);
      } finally {
        execFileSync('umount', [mountPoint]);
      }
    });
  }
});
