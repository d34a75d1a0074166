/** Fuzzes the file scan against SQLite, with files from random histories and with random damage. */
import { createHash } from 'node:crypto';
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import SqliteDatabase, { type Database } from 'better-sqlite3';
import { expect } from 'chai';
import * as fc from 'fast-check';
import { scanFile } from '../../../../lib/storage/sqlite/check/scan/file-scan.ts';
import { PAGE_BYTES } from '../../../../lib/storage/sqlite/check/scan/page-file.ts';
import { effort } from '../../../support/effort.ts';
import { createWornTable } from '../worn-table.ts';

interface SoundFile {
  readonly bytes: Buffer;
  /** The same file before its last transaction. */
  readonly earlier: Buffer;
}

const DAMAGED_COPIES = 60;

/** Many sizes lie near those at which a row or an index entry needs another overflow page. */
const sizeNear = (...limits: readonly number[]): fc.Arbitrary<number> =>
  fc.oneof(
    fc.nat(60),
    fc.tuple(fc.constantFrom(...limits), fc.nat(60)).map(([limit, less]) => limit - less),
  );

const history = fc.record({
  rowCount: fc.constantFrom(0, 30, 400, 1_200),
  format: fc.constantFrom(8, 13, 14),
  writes: fc.array(
    fc.record({
      id: fc.nat(99),
      keyBytes: sizeNear(1_020),
      valueBytes: fc.option(sizeNear(500, 4_070, 4_600, 8_160, 20_000), { freq: 4 }),
      expiresAtMs: fc.option(fc.oneof(fc.nat(2), fc.maxSafeNat())),
    }),
    { minLength: 1, maxLength: 150, size: 'max' },
  ),
});

const mask = fc.oneof(fc.constantFrom(1, 2, 4, 8, 16, 32, 64, 128), fc.integer({ min: 1, max: 255 }));
/** The first pages are the header, the pointer map and the roots. */
const page = fc.oneof(fc.nat(), fc.nat(), fc.nat(12));
const damage = fc.oneof(
  {
    weight: 4,
    arbitrary: fc.record({
      kind: fc.constant('byte'),
      page,
      offset: fc.oneof(fc.nat(15), fc.nat(127), fc.nat(PAGE_BYTES - 1)),
      mask,
    }),
  },
  {
    weight: 4,
    arbitrary: fc.record({ kind: fc.constant('cell'), page, cell: fc.nat(), offset: fc.nat(13), mask }),
  },
  fc.record({ kind: fc.constant('misplaced'), page, source: page }),
  fc.record({ kind: fc.constantFrom('stale', 'zeroed'), page, sector: fc.nat(8) }),
);

type ValueOf<Arbitrary> = Arbitrary extends fc.Arbitrary<infer Value> ? Value : never;

function build(path: string, { writes, ...worn }: ValueOf<typeof history>): SoundFile {
  rmSync(path, { force: true });
  const database = createWornTable(path, worn);
  const earlier = readFileSync(path);
  const put = database.prepare('INSERT OR REPLACE INTO kv VALUES (?, ?, 0, ?, NULL)');
  const remove = database.prepare('DELETE FROM kv WHERE rowid IN (SELECT rowid FROM kv LIMIT 3 OFFSET ?)');
  database.transaction(() => {
    for (const { id, keyBytes, valueBytes, expiresAtMs } of writes) {
      if (valueBytes === null) remove.run(id);
      else put.run(String(id).padEnd(keyBytes, 'k'), 'v'.repeat(valueBytes), expiresAtMs);
    }
  })();
  database.close();
  return { bytes: readFileSync(path), earlier };
}

function damaged({ bytes: sound, earlier }: SoundFile, damages: readonly ValueOf<typeof damage>[]): Buffer {
  const file = Buffer.from(sound);
  const pageOf = (bytes: Buffer, index: number): Buffer =>
    bytes.subarray((index % (sound.length / PAGE_BYTES)) * PAGE_BYTES).subarray(0, PAGE_BYTES);
  for (const each of damages) {
    const bytes = pageOf(file, each.page);
    if (each.kind === 'byte') bytes[each.offset]! ^= each.mask;
    else if (each.kind === 'misplaced') pageOf(sound, each.source).copy(bytes);
    else if (each.kind === 'cell') {
      const cell = each.cell % Math.min(bytes.readUInt16BE(3) || 1, 2_000);
      const start = bytes.readUInt16BE((bytes[0]! > 8 ? 8 : 12) + 2 * cell);
      bytes[(start + each.offset) % PAGE_BYTES]! ^= each.mask;
    } else {
      const source = Buffer.concat(
        [each.kind === 'stale' ? pageOf(earlier, each.page) : Buffer.alloc(0)],
        PAGE_BYTES,
      );
      const [start, end] = each.sector === 8 ? [0, PAGE_BYTES] : [512 * each.sector, 512 * each.sector + 512];
      source.copy(bytes, start, start, end);
    }
  }
  return file;
}

/** Returns SQLite's verdicts, and a hash of the rows of all tables. */
function viewOf(path: string): { readonly quick: unknown; readonly full: unknown; readonly rows: unknown } {
  const ask = (question: (database: Database) => unknown): unknown => {
    const database = new SqliteDatabase(path, { readonly: true });
    try {
      return question(database);
    } catch (error) {
      return String(error);
    } finally {
      database.close();
    }
  };
  return {
    quick: ask((database) => database.pragma('quick_check(1)', { simple: true })),
    full: ask((database) => database.pragma('integrity_check(1)', { simple: true })),
    rows: ask((database) => {
      const hash = createHash('sha256');
      for (const table of database
        .prepare<[], string>("SELECT name FROM sqlite_schema WHERE type = 'table'")
        .pluck()
        .all()) {
        hash.update(
          JSON.stringify(database.prepare(`SELECT rowid, * FROM ${table} NOT INDEXED`).raw().all()),
        );
      }
      return hash.digest('hex');
    }),
  };
}

describe('the scan of random files', () => {
  it('accepts each sound one and none that SQLite refuses, and erasing changes no row', function () {
    this.timeout(3_600_000);
    const directory = mkdtempSync(join(tmpdir(), 'shiplog-scan-'));
    using _ = { [Symbol.dispose]: () => rmSync(directory, { recursive: true }) };
    const path = join(directory, 'table.sqlite');
    const counts = { accepted: 0, refused: 0, erased: 0 };

    const judge = (file: Buffer): boolean => {
      writeFileSync(path, file);
      const passesAll = scanFile(path, { comparesIndexes: true });
      if (!passesAll && !scanFile(path, { comparesIndexes: false })) return false;
      const before = viewOf(path);
      expect(before.quick).to.equal('ok');
      if (passesAll) expect(before.full).to.equal('ok');
      expect(scanFile(path, { comparesIndexes: false, erasesUnused: true })).to.equal(true);
      expect(viewOf(path)).to.deep.equal(before);
      if (!readFileSync(path).equals(file)) counts.erased += 1;
      return passesAll;
    };
    const copies = fc.array(fc.array(damage, { minLength: 1, maxLength: 2 }), {
      minLength: DAMAGED_COPIES,
      maxLength: DAMAGED_COPIES,
    });
    const property = fc.property(history, fc.noBias(fc.noShrink(copies)), (writes, damages) => {
      const sound = build(path, writes);
      expect(judge(sound.bytes), 'the sound file is accepted').to.equal(true);
      for (const each of damages) {
        try {
          counts[judge(damaged(sound, each)) ? 'accepted' : 'refused'] += 1;
        } catch (cause) {
          throw new Error(`after ${JSON.stringify(each)}: ${String(cause)}`, { cause });
        }
      }
    });
    fc.assert(property, {
      numRuns: Number(process.env['FILE_SCAN_RUNS'] ?? effort({ quick: 8, full: 100 })),
      endOnFailure: true,
    });
    expect(Math.min(...Object.values(counts)), JSON.stringify(counts)).to.be.above(0);
  });
});
