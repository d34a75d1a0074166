import { hash } from 'node:crypto';
import { existsSync, mkdtempSync, readFileSync, readdirSync, rmSync, statSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { crc32 } from 'node:zlib';
import SqliteDatabase, { type Database } from 'better-sqlite3';
import { expect } from 'chai';
import { messageOf } from '../../../../lib/base/errors.ts';
import { MIB } from '../../../../lib/base/limits.ts';
import { SILENT_LOGGER } from '../../../../lib/env/observe/logger.ts';
import { RealDisk } from '../../../../lib/env/disk/real-disk.ts';
import { RealRandom } from '../../../../lib/env/real-environment.ts';
import { restoreDirectory } from '../../../../lib/storage/directory/restore.ts';
import type { SnapshotDraft } from '../../../../lib/storage/snapshot/snapshot-draft.ts';
import { prepareRowInsert } from '../../../../lib/storage/sqlite/format/row-columns.ts';
import { scanFile } from '../../../../lib/storage/sqlite/check/scan/file-scan.ts';
import { PAGE_COPY_BYTES_MIN } from '../../../../lib/storage/sqlite/copy/snapshot-export.ts';
import { TRAILER_BYTES, appendTrailer } from '../../../../lib/storage/sqlite/copy/snapshot-trailer.ts';
import { SqliteStore } from '../../../../lib/storage/sqlite/sqlite-store.ts';
import { encodeOperations } from '../../../../lib/protocol/operation-codec.ts';
import { DamagedRowError, DamagedTableError } from '../../../../lib/storage/table/check/table-damage.ts';
import { rejectionOf } from '../../../env/rejection.ts';
import { put } from '../../../support/log-writer.ts';
import { verifySnapshot } from '../../snapshot/snapshot-fixture.ts';
import { DELETED, createWornTable } from '../worn-table.ts';
import { changeTable, flipKey, renewChecksums } from '../../../support/damage-row.ts';

describe('the snapshot of a large table', function () {
  this.timeout(120_000);
  let worn: Buffer;
  let directory: string;
  let path: string;
  let copy: string;
  let drafts: SnapshotDraft[];

  beforeEach(() => {
    directory = mkdtempSync(join(tmpdir(), 'shiplog-export-'));
    path = join(directory, 'table.sqlite');
    copy = join(directory, 'copy.sqlite');
    drafts = [];
    if (worn === undefined) {
      createWornTable(path, { rowCount: 50_000 }).close();
      worn = readFileSync(path);
      expect(worn.length).to.be.above(PAGE_COPY_BYTES_MIN);
    }
    writeFileSync(path, worn);
  });

  afterEach(() => rmSync(directory, { recursive: true }));

  function inDatabase<Result>(file: string, run: (database: Database) => Result): Result {
    const database = new SqliteDatabase(file);
    try {
      return run(database);
    } finally {
      database.close();
    }
  }

  const sumsOf = (file: string): unknown =>
    inDatabase(file, (database) =>
      database.prepare('SELECT count(*), sum(lsn), sum(length(value)) FROM kv').get(),
    );
  /** A vacuum leaves no free block in any page. */
  function isVacuumed(): boolean {
    const file = readFileSync(copy);
    const leaves = "SELECT pageno FROM dbstat WHERE pagetype = 'leaf' AND name = 'kv'";
    return inDatabase(copy, (database) => database.prepare<[], number>(leaves).pluck().all()).every(
      (number) => file.readUInt16BE((number - 1) * 4096 + 1) === 0,
    );
  }

  /** Returns whether the snapshot claims that its pages were checked. */
  async function exportCopy(): Promise<boolean | undefined> {
    const store = await SqliteStore.open({ path });
    try {
      const { sha256, isScanned } = await store.exportSnapshot(copy, (draft) => drafts.push(draft));
      const announced = await sha256;
      const file = readFileSync(copy);
      expect(announced).to.equal(hash('sha256', file));
      expect(file.subarray(-TRAILER_BYTES).toString()).to.equal(
        hash('sha256', file.subarray(0, -TRAILER_BYTES)),
      );
      return isScanned;
    } finally {
      await store.close();
    }
  }

  async function expectWithdrawnDraft(): Promise<void> {
    expect(drafts).to.have.length(1);
    expect(await rejectionOf(drafts[0]!.finalBytesPast(0))).to.include({ code: 'precondition-failed' });
    expect(await rejectionOf(drafts[0]!.file.sha256)).to.include({ code: 'precondition-failed' });
  }

  function expectSoundCopy(): void {
    expect(readdirSync(directory).filter((name) => name.startsWith('copy'))).to.deep.equal(['copy.sqlite']);
    expect(readFileSync(copy).includes(DELETED)).to.equal(false);
    expect(readFileSync(copy)[18], 'journal mode in the header').to.equal(1);
    expect(inDatabase(copy, (database) => database.pragma('integrity_check', { simple: true }))).to.equal(
      'ok',
    );
    expect(sumsOf(copy)).to.deep.equal(sumsOf(path));
  }

  it('is a copy of its pages without deleted data', async () => {
    await exportCopy();
    expectSoundCopy();
    expect(isVacuumed()).to.equal(false);
    expect(scanFile(copy, { comparesIndexes: true })).to.equal(true);
  });

  it('leaves out the free pages of a table whose auto-vacuum is paused', async () => {
    inDatabase(path, (database) => {
      database.pragma('auto_vacuum = INCREMENTAL');
      database.prepare("INSERT INTO kv VALUES ('large', ?, 1, NULL, NULL)").run(DELETED.repeat(100_000));
      database.exec("DELETE FROM kv WHERE key = 'large'");
    });
    await exportCopy();
    expectSoundCopy();
    expect(isVacuumed()).to.equal(false);
  });

  it('is as small as its data after the values have shrunk in place', async () => {
    inDatabase(path, (database) => {
      database.exec('DELETE FROM kv');
      database.exec(`WITH RECURSIVE job(id) AS (SELECT 1 UNION ALL SELECT id + 1 FROM job WHERE id < 20000)
        INSERT INTO kv SELECT 'job/' || id, printf('%.1900c', 'v'), 1, NULL, NULL FROM job`);
      database.exec("UPDATE kv SET value = 'done'");
      renewChecksums(database);
    });
    expect(statSync(path).size).to.be.above(PAGE_COPY_BYTES_MIN);
    expect(await exportCopy()).to.equal(false);
    expect(drafts).to.have.length(0);
    expectSoundCopy();
    expect(statSync(copy).size).to.be.below(3 * MIB);
  });

  it('is a copy of its pages if its rows are too large to share them', async () => {
    inDatabase(path, (database) => {
      database.exec('DELETE FROM kv');
      database.exec(`WITH RECURSIVE job(id) AS (SELECT 1 UNION ALL SELECT id + 1 FROM job WHERE id < 10000)
        INSERT INTO kv SELECT 'job/' || id, printf('%.2050c', 'v'), 1, NULL, NULL FROM job`);
      renewChecksums(database);
    });
    expect(await exportCopy()).to.equal(true);
    const placesOf = (file: string): unknown =>
      inDatabase(file, (database) =>
        database.prepare("SELECT sum(pageno) FROM dbstat WHERE name = 'kv'").get(),
      );
    inDatabase(path, (database) => database.exec('DELETE FROM renewed'));
    expect(placesOf(copy)).to.deep.equal(placesOf(path));
  });

  it('is vacuumed if the table has damage that a vacuum leaves behind', async () => {
    const damaged = Buffer.from(worn);
    const leaf = inDatabase(path, (database) =>
      database
        .prepare<[], number>("SELECT min(pageno) FROM dbstat WHERE name = 'kv' AND pagetype = 'leaf'")
        .pluck()
        .get()!,
    );
    // This is the leaf's parent in the pointer map, which begins with page 3.
    damaged[4096 + 5 * (leaf - 3) + 4]! ^= 1;
    writeFileSync(path, damaged);
    await exportCopy();
    expectSoundCopy();
    expect(isVacuumed()).to.equal(true);
    await expectWithdrawnDraft();
  });

  it('has bytes that are final before the end of its scan, and those never change', () => {
    const hashOf = (end: number): number => crc32(readFileSync(path).subarray(0, end));
    // This row's cell lies in the last pages, and its overflow pages fill the gaps that the deleted rows leave.
    inDatabase(path, (database) => {
      database.exec('DELETE FROM renewed');
      database.exec(`BEGIN; DELETE FROM kv WHERE rowid < 3000;
        INSERT INTO kv SELECT 'late ' || key, printf('%.5000c', 'v'), 1, NULL, NULL FROM kv LIMIT 500; COMMIT`);
    });
    const reports = new Map<number, number>();
    const onProgress = (finalBytes: number): void => {
      if (!reports.has(finalBytes)) reports.set(finalBytes, hashOf(finalBytes));
    };
    expect(scanFile(path, { comparesIndexes: true, erasesUnused: true, onProgress })).to.equal(true);
    expect(reports.size).to.be.above(1);
    for (const [finalBytes, hash] of reports) expect(hashOf(finalBytes), `at ${finalBytes}`).to.equal(hash);
  });

  it('offers the first bytes of its draft before it has passed', async () => {
    const store = await SqliteStore.open({ path });
    try {
      let firstBytes: Promise<number> | undefined;
      const file = await store.exportSnapshot(copy, (draft) => void (firstBytes = draft.finalBytesPast(0)));
      expect(await firstBytes).to.be.within(1, file.sizeBytes / 2);
      await file.sha256;
    } finally {
      await store.close();
    }
  });

  it('is a copy of its pages with values of every kind', async () => {
    inDatabase(path, (database) => {
      const insert = prepareRowInsert(database);
      database.transaction(() => {
        for (const length of [0, 1, 21, 22, 64, 65, 192, 193, 5_000]) {
          const values = [
            'a'.repeat(length),
            '€'.repeat(length),
            '\0😀'.repeat(length),
            Buffer.alloc(length + 1, 0xff),
          ];
          for (const [kind, value] of values.entries()) {
            insert({
              key: `${'ü'.repeat(length % 100)} ${kind} ${length}`,
              value,
              lsn: 1,
              expiresAtMs: null,
            });
          }
        }
      })();
    });
    expect(await exportCopy()).to.equal(true);
  });

  const LAST_ROW = 'WHERE rowid = (SELECT max(rowid) FROM kv)';
  for (const change of ["value = value || 'x'", 'lsn = lsn - 1', 'expires_at_ms = 7', 'digest = NULL']) {
    it(`gets no SHA-256, and is removed, if a row is damaged by ${change}`, async () => {
      changeTable(path, `UPDATE kv SET ${change} ${LAST_ROW}`);
      const key = inDatabase(path, (database) =>
        database.prepare(`SELECT key FROM kv ${LAST_ROW}`).pluck().get(),
      );
      expect(await rejectionOf(exportCopy()))
        .to.be.instanceOf(DamagedRowError)
        .and.include({ key });
      await expectWithdrawnDraft();
      expect(existsSync(copy)).to.equal(false);
    });
  }

  it('gets no SHA-256 if an entry of the key index is damaged', async () => {
    const key = inDatabase(path, (database) =>
      database
        .prepare<[], string>("SELECT key FROM kv WHERE key GLOB '*keptkept' AND length(key) = 40")
        .pluck()
        .get()!,
    );
    flipKey(path, key, 'index');
    expect(await rejectionOf(exportCopy())).to.be.instanceOf(DamagedTableError);
    await expectWithdrawnDraft();
  });

  for (const damage of [
    "UPDATE applied SET cluster_id = printf('%.32c', 'f')",
    'UPDATE epochs SET first_lsn = 2',
  ]) {
    it(`offers no draft after ${damage}`, async () => {
      const store = await SqliteStore.open({ path });
      try {
        changeTable(path, damage);
        const exporting = store.exportSnapshot(copy, (draft) => drafts.push(draft));
        expect(await rejectionOf(exporting)).to.be.instanceOf(DamagedTableError);
        expect([drafts.length, existsSync(copy)]).to.deep.equal([0, false]);
      } finally {
        await store.close();
      }
    });
  }

  it('shows one position while writes go on', async () => {
    const store = await SqliteStore.open({ path });
    try {
      const progress = { isExported: false };
      const exporting = store.exportSnapshot(copy).finally(() => (progress.isExported = true));
      while (!progress.isExported) {
        const lsn = store.applied.lsn + 1;
        const payload = encodeOperations([put(`new ${lsn}`, 'x'.repeat(3_000))]);
        await store.apply([{ firstLsn: lsn, lastLsn: lsn, epochNumber: 1, wallMs: 0, chain: lsn, payload }]);
        await store.checkpoint();
      }
      const file = await exporting;
      await file.sha256;
      expect((await verifySnapshot(copy)).lsn).to.equal(file.lsn);
      const count = "SELECT count(*) FROM kv WHERE key GLOB 'new *'";
      expect(inDatabase(copy, (database) => database.prepare(count).pluck().get())).to.equal(
        file.lsn - 50_000,
      );
    } finally {
      await store.close();
    }
  });

  it('is refused by a restore if a key differs from its index entry, and the directory stays usable', async () => {
    await exportCopy();
    const sound = readFileSync(copy, 'latin1');
    const pages = sound.slice(0, -TRAILER_BYTES);
    writeFileSync(copy, pages.replace(/([0-9a-f]{32})keptkept/, '$1kepTkept'), 'latin1');
    appendTrailer(copy);
    const restored = join(directory, 'restored');
    const env = { environment: { disk: new RealDisk(), random: new RealRandom() }, logger: SILENT_LOGGER };
    expect(await restoreDirectory(copy, restored, env).catch(messageOf)).to.match(
      /copy\.sqlite is damaged: .*index/,
    );
    expect(readdirSync(directory)).to.not.include('restored');
    writeFileSync(copy, sound, 'latin1');
    expect(await restoreDirectory(copy, restored, env)).to.include({ lsn: 50_000 });
  });
});
