import SqliteDatabase, { type Database } from 'better-sqlite3';
import { expect } from 'chai';
import * as fc from 'fast-check';
import { readDeadlineSlice } from '../../../../lib/storage/sqlite/read/expiry-reads.ts';
import {
  ExpirySchedule,
  LONG_RUN_ROWS,
  SCAN_SPAN_MS,
} from '../../../../lib/storage/table/expiry/expiry-schedule.ts';
import { ExpiryBlocks } from '../../../../lib/storage/sqlite/format/expiry-blocks.ts';
import { checksumOfRow } from '../../../../lib/storage/sqlite/format/row-checksum.ts';
import { createSchema } from '../../../../lib/storage/sqlite/format/schema.ts';
import type {
  DeadlineSliceRequest,
  DueRowsRequest,
  Scanner,
} from '../../../../lib/storage/table/read/scans.ts';
import { rejectionOf } from '../../../env/rejection.ts';
import { scannerOf } from '../scanner-of.ts';
import { TEST_CLUSTER_ID } from '../store-suite.ts';

const START_MS = 1_000 * SCAN_SPAN_MS;

/** A table with its schedule. A block has three rows, and a scan reads one at a time, so that writes fall between its slices. */
class ScheduledTable {
  readonly schedule: ExpirySchedule;
  failingRead: 'deadlineSlice' | 'dueRows' | undefined;
  scannedCount = 0;
  #lsn = 0;
  readonly #blocks: ExpiryBlocks;
  readonly #database: Database = new SqliteDatabase(':memory:');

  constructor(entriesMax?: number) {
    createSchema(this.#database, TEST_CLUSTER_ID);
    this.#blocks = new ExpiryBlocks(this.#database);
    const reads: Scanner = {
      scan: async (name, request) => {
        if (this.failingRead === name) throw new Error('the disk fails');
        if (name !== 'deadlineSlice') return scannerOf(this.#database).scan(name, request);
        const slice = readDeadlineSlice(this.#database, {
          ...(request as DeadlineSliceRequest),
          countMax: 3,
        });
        this.scannedCount += slice.deadlines.length / 2;
        return slice as never;
      },
    };
    this.schedule = new ExpirySchedule(reads, entriesMax);
  }

  put(key: string, expiresAtMs: number | null): void {
    const lsn = (this.#lsn += 1);
    const rowId = this.#database
      .prepare<unknown[], number>(
        "INSERT INTO kv(rowid, key, value, lsn, expires_at_ms, digest) VALUES (?, ?, '', ?, ?, ?) ON CONFLICT DO UPDATE " +
          'SET lsn = excluded.lsn, expires_at_ms = excluded.expires_at_ms, digest = excluded.digest RETURNING rowid',
      )
      .pluck()
      .get(11 * lsn, key, lsn, expiresAtMs, checksumOfRow({ key, value: '', lsn, expiresAtMs }))!;
    if (expiresAtMs === null) return;
    this.#blocks.lower([expiresAtMs, rowId]);
    this.schedule.noteWritten([expiresAtMs, rowId]);
  }

  /** Changes a row's expiry time, but not its checksum. */
  damage(key: string, expiresAtMs: number): void {
    this.#database.prepare('UPDATE kv SET expires_at_ms = ? WHERE key = ?').run(expiresAtMs, key);
  }

  /** Changes a row, but not its checksum. The writer then sweeps its block. */
  change(key: string, assignments: string): void {
    this.#database.prepare(`UPDATE kv SET ${assignments} WHERE key = ?`).run(key);
    this.#blocks.raise(this.#blocks.sweep(START_MS, 0), START_MS);
  }

  delete(key: string): void {
    this.#database.prepare('DELETE FROM kv WHERE key = ?').run(key);
  }

  /** Finds the expired keys without any index. */
  expiredAt(nowMs: number): string[] {
    const select = 'SELECT key FROM kv NOT INDEXED WHERE expires_at_ms <= ? ORDER BY key';
    return this.#database.prepare<[number], string>(select).pluck().all(nowMs);
  }

  async dueAt(nowMs: number): Promise<string[]> {
    return (await this.schedule.dueKeys(nowMs, 5)).map(({ key }) => key);
  }

  /** Deletes what the schedule finds, as the expirer does. */
  async expire(nowMs: number): Promise<string[]> {
    const deleted = [];
    for (let keys = await this.dueAt(nowMs); keys.length > 0; keys = await this.dueAt(nowMs)) {
      for (const key of keys) this.delete(key);
      deleted.push(...keys);
    }
    return deleted.toSorted();
  }
}

describe('the expiry schedule', () => {
  const duration = fc.oneof(
    fc.constantFrom(0, 1, 100, SCAN_SPAN_MS - 1, SCAN_SPAN_MS),
    fc.nat(5_000),
    fc.nat(4 * SCAN_SPAN_MS),
  );
  const steps = fc.array(
    fc.oneof(
      { weight: 6, arbitrary: fc.record({ key: fc.nat(60), ttlMs: fc.option(duration) }) },
      { weight: 1, arbitrary: fc.record({ deletedKey: fc.nat(60) }) },
      { weight: 1, arbitrary: fc.record({ passedMs: duration }) },
    ),
    { minLength: 50, maxLength: 250 },
  );

  for (const entriesMax of [8, 1_000]) {
    it("takes a long run of due rows in the table's order, and later rows by their times again", async () => {
      const taken: number[] = [];
      const schedule = new ExpirySchedule({
        scan: (name, request) => {
          if (name === 'deadlineSlice') return Promise.resolve({ deadlines: [] } as never);
          taken.push(...(request as DueRowsRequest).rowIds);
          return Promise.resolve([] as never);
        },
      });
      /** Higher row ids expire earlier. */
      const expire = async (count: number): Promise<readonly number[]> => {
        for (let rowId = 1; rowId <= count; rowId += 1) schedule.noteWritten([START_MS - rowId, rowId]);
        await schedule.dueKeys(START_MS, 2);
        return taken.splice(0);
      };
      await expire(0);
      expect((await expire(LONG_RUN_ROWS + 5)).slice(LONG_RUN_ROWS - 1)).to.deep.equal([6, 1, 2, 3, 4, 5]);
      expect(await expire(3)).to.deep.equal([3, 2, 1]);
    });

    it(`finds the same keys as a scan of the table, with room for ${entriesMax} entries`, async () => {
      const property = fc.asyncProperty(steps, async (list) => {
        const table = new ScheduledTable(entriesMax);
        let nowMs = START_MS;
        for (const step of [...list, { passedMs: 5 * SCAN_SPAN_MS }]) {
          if ('key' in step) table.put(`k${step.key}`, step.ttlMs === null ? null : nowMs + step.ttlMs);
          else if ('deletedKey' in step) table.delete(`k${step.deletedKey}`);
          else {
            nowMs += step.passedMs;
            const expected = table.expiredAt(nowMs);
            expect(await table.expire(nowMs)).to.deep.equal(expected);
          }
        }
      });
      await fc.assert(property, { numRuns: 30 });
    });
  }

  it('finds more keys with one expiry time than it has room for', async () => {
    const table = new ScheduledTable(8);
    for (let index = 0; index < 50; index += 1) table.put(`k${index}`, START_MS);
    expect(await table.expire(START_MS)).to.have.length(50);
  });

  it('schedules no row of a later span, and no row twice while it waits', async () => {
    const table = new ScheduledTable();
    table.put('soon', START_MS + 60_000);
    table.put('later', START_MS + SCAN_SPAN_MS);
    for (let second = 0; second < 10; second += 1) await table.dueAt(START_MS + 1_000 * second);
    expect(table.scannedCount).to.equal(1);
  });

  it('skips a damaged row until it is repaired, and finds the others', async () => {
    const table = new ScheduledTable();
    for (let index = 0; index < 12; index += 1) table.put(`k${index}`, START_MS);
    for (let index = 0; index < 11; index += 1) table.damage(`k${index}`, START_MS - 1);
    expect(await table.expire(START_MS)).to.deep.equal(['k11']);
    table.damage('k0', START_MS);
    expect(await table.expire(START_MS + 5_000)).to.deep.equal(['k0']);
  });

  for (const damage of ["value = 'forged'", 'lsn = 9', 'digest = NULL']) {
    it(`finds an expired row with ${damage}, and says that it is damaged`, async () => {
      const table = new ScheduledTable();
      table.put('k', START_MS);
      table.change('k', damage);
      expect(await table.schedule.dueKeys(START_MS, 5)).to.deep.equal([
        { key: 'k', expiresAtMs: START_MS, isDamaged: true },
      ]);
    });
  }

  it('finds a row with a flipped expiry time only at its true time', async () => {
    for (const flipMs of [2 ** 13, 2 ** 30, 2 ** 41]) {
      const table = new ScheduledTable();
      table.put('neighbour', START_MS);
      table.put('k', START_MS + flipMs);
      table.damage('k', START_MS);
      expect(await table.expire(START_MS)).to.deep.equal(['neighbour']);
      expect(await table.expire(START_MS + flipMs)).to.deep.equal(['k']);
    }
  });

  for (const [what, expiresAtMs, damage] of [
    ['has given a permanent row an expiry time', null, `expires_at_ms = ${START_MS}`],
    ['has overwritten the time and the checksum', 2 * START_MS, 'expires_at_ms = 0, digest = 0'],
  ] as const) {
    it(`never finds a row in a due block if damage ${what}`, async () => {
      const table = new ScheduledTable();
      table.put('neighbour', START_MS);
      table.put('k', expiresAtMs);
      table.change('k', damage);
      expect(await table.expire(START_MS)).to.deep.equal(['neighbour']);
    });
  }

  it('returns a key again after some seconds if nobody has deleted it', async () => {
    const table = new ScheduledTable();
    table.put('k', START_MS);
    expect(await table.dueAt(START_MS)).to.deep.equal(['k']);
    expect(await table.dueAt(START_MS + 1_000)).to.deep.equal([]);
    expect(await table.dueAt(START_MS + 5_000)).to.deep.equal(['k']);
  });

  for (const read of ['deadlineSlice', 'dueRows'] as const) {
    it(`forgets no key when ${read} fails`, async () => {
      const table = new ScheduledTable();
      table.put('k', START_MS);
      table.failingRead = read;
      expect((await rejectionOf(table.dueAt(START_MS))).message).to.equal('the disk fails');
      table.failingRead = undefined;
      expect(await table.dueAt(START_MS)).to.deep.equal(['k']);
    });
  }

  it('returns a key again later if its delete will reach the table late', async () => {
    const table = new ScheduledTable();
    table.put('a', START_MS);
    const counts = [];
    for (const afterMs of [0, 19_999, 20_000]) {
      counts.push((await table.schedule.dueKeys(START_MS + afterMs, 10, 15_000)).length);
    }
    expect(counts).to.deep.equal([1, 0, 1]);
  });
});
