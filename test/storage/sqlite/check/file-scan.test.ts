import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import SqliteDatabase, { type Database } from 'better-sqlite3';
import { expect } from 'chai';
import { LIMITS } from '../../../../lib/base/limits.ts';
import { scanFile } from '../../../../lib/storage/sqlite/check/scan/file-scan.ts';
import { ROLE } from '../../../../lib/storage/sqlite/check/scan/page-file.ts';
import { DELETED, createWornTable } from '../worn-table.ts';

const PAGE_BYTES = 4096;
const ROW_COUNT = 1_200;

for (const format of [8, 13, 14] as const) {
  describe(`the scan of a file of format ${format}`, () => {
    let directory: string;
    let path: string;
    let sound: Buffer;
    let pages: readonly { name: string; pageno: number; pagetype: string; ncell: number }[];

    before(() => {
      directory = mkdtempSync(join(tmpdir(), 'shiplog-scan-'));
      path = join(directory, 'table.sqlite');
      const database = createWornTable(path, { rowCount: ROW_COUNT, format });
      database.exec('UPDATE kv SET expires_at_ms = expires_at_ms + 2000000 WHERE lsn % 7 = 0');
      pages = database.prepare('SELECT name, pageno, pagetype, ncell FROM dbstat').all() as typeof pages;
      database.close();
      sound = readFileSync(path);
    });

    beforeEach(() => writeFileSync(path, sound));

    after(() => rmSync(directory, { recursive: true }));

    function inDatabase<Result>(run: (database: Database) => Result): Result {
      const database = new SqliteDatabase(path);
      try {
        return run(database);
      } finally {
        database.close();
      }
    }

    function verdictOf(check: 'quick_check' | 'integrity_check'): unknown {
      try {
        return inDatabase((database) => database.pragma(`${check}(1)`, { simple: true }));
      } catch (error) {
        return error;
      }
    }

    const passes = (comparesIndexes: boolean): boolean => scanFile(path, { comparesIndexes });
    const pageOf = (file: Buffer, number: number): Buffer =>
      file.subarray((number - 1) * PAGE_BYTES, number * PAGE_BYTES);

    function damage(change: (file: Buffer) => void): void {
      const file = Buffer.from(sound);
      change(file);
      writeFileSync(path, file);
    }

    function leafOfEachIndex(): typeof pages {
      const names = inDatabase((database) =>
        database.prepare("SELECT name FROM sqlite_schema WHERE type = 'index'").pluck().all(),
      );
      expect(names).to.have.length(6);
      return names.map((name) =>
        pages.find((page) => page.name === name && page.pagetype === 'leaf' && page.ncell > 1)!,
      );
    }

    it('accepts a sound file, and leaves it as it is', () => {
      expect([passes(false), passes(true)]).to.deep.equal([true, true]);
      expect(readFileSync(path).equals(sound)).to.equal(true);
    });

    it('erases all deleted data, and changes no row', () => {
      const rows = (): unknown => inDatabase((database) => database.prepare('SELECT rowid, * FROM kv').all());
      inDatabase((database) => database.exec('DELETE FROM renewed'));
      const before = rows();
      expect(readFileSync(path).includes(DELETED)).to.equal(true);
      expect(scanFile(path, { comparesIndexes: false, erasesUnused: true })).to.equal(true);
      // Even a fragment of three bytes would hold one of these.
      expect(readFileSync(path, 'latin1')).to.not.match(/GON|ONE|NEG|EGO/);
      expect(verdictOf('integrity_check')).to.equal('ok');
      expect(rows()).to.deep.equal(before);
    });

    it('notices a changed entry in each index', () => {
      for (const { name, pageno } of leafOfEachIndex()) {
        damage((file) => {
          const page = pageOf(file, pageno);
          const cell = page.readUInt16BE(8);
          const record = cell + (page[cell]! < 0x80 ? 1 : 2);
          page[record + page[record]!]! ^= 1;
        });
        expect(verdictOf('integrity_check'), name).to.not.equal('ok');
        expect(passes(true), name).to.equal(false);
      }
    });

    it('notices two entries that have changed places in each index', () => {
      for (const { name, pageno } of leafOfEachIndex()) {
        damage((file) => pageOf(file, pageno).subarray(8, 12).swap32().swap16());
        expect(verdictOf('integrity_check'), name).to.not.equal('ok');
        expect(passes(true), name).to.equal(false);
      }
    });

    it('notices two leaves of one tree that have changed places', () => {
      for (const name of ['kv', 'sqlite_autoindex_kv_1', 'sqlite_autoindex_answers_1']) {
        const [one, other] = pages.filter((page) => page.name === name && page.pagetype === 'leaf');
        damage((file) => {
          pageOf(sound, one!.pageno).copy(pageOf(file, other!.pageno));
          pageOf(sound, other!.pageno).copy(pageOf(file, one!.pageno));
        });
        expect(passes(true), name).to.equal(false);
      }
    });

    it('notices a page that nothing references', () => {
      // The page is added as the end of an overflow chain. The scan reads such a page only through its row.
      const number = sound.length / PAGE_BYTES + 1;
      const file = Buffer.concat([sound, Buffer.alloc(PAGE_BYTES)]);
      file.writeUInt32BE(number, 28);
      const pointer = pageOf(file, 2).subarray(5 * (number - 3));
      pointer.writeUInt8(ROLE.laterOverflow);
      pointer.writeUInt32BE(3, 1);
      writeFileSync(path, file);
      expect(verdictOf('quick_check')).to.include('never used');
      expect(passes(false)).to.equal(false);
    });

    it('notices two rows with one key, although the index has both', () => {
      inDatabase((database) =>
        database.exec("INSERT INTO kv VALUES ('twin 1', '', 1, NULL, NULL), ('twin 2', '', 1, NULL, NULL)"),
      );
      writeFileSync(path, readFileSync(path, 'latin1').replaceAll('twin 2', 'twin 1'), 'latin1');
      expect(verdictOf('integrity_check')).to.match(/non-unique/);
      expect(passes(true)).to.equal(false);
    });

    for (const change of [
      `lsn = ${ROW_COUNT + 1}`,
      'expires_at_ms = -1',
      `expires_at_ms = ${2 ** 53}`,
      `key = printf('%.*c', ${LIMITS.keyBytesMax + 1}, 'k')`,
      `value = printf('%.*c', ${LIMITS.valueBytesMax + 1}, 'v')`,
    ]) {
      it(`does not accept a row with ${change}`, () => {
        inDatabase((database) =>
          database.exec(`UPDATE kv SET ${change} WHERE rowid = (SELECT min(rowid) FROM kv)`),
        );
        expect(passes(false)).to.equal(false);
      });
    }

    it("does not accept a file while SQLite's WAL has some of its pages", () => {
      inDatabase((database) => {
        database.pragma('journal_mode = WAL');
        database.exec('UPDATE applied SET chain = 1');
        expect(passes(false)).to.equal(false);
      });
    });
  });
}
