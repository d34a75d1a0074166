import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect } from 'chai';
import * as fc from 'fast-check';
import { spy, stub } from 'sinon';
import { LIMITS, MIB } from '../../lib/base/limits.ts';
import { SILENT_LOGGER } from '../../lib/env/observe/logger.ts';
import { typeMarkOf } from '../../lib/protocol/collection-mark.ts';
import type { DataOperation, IdempotencyOperation } from '../../lib/protocol/operation.ts';
import { PAGE_ID_LENGTH, PAGE_MARK } from '../../lib/protocol/pages.ts';
import { type ListingSource, countKeys, listKeys } from '../../lib/services/keys/key-listing.ts';
import { OVERLAY_KEYS_MAX, OVERLAY_VALUE_BYTES_MAX } from '../../lib/services/keys/key-overlay.ts';
import type { KeyListRequest } from '../../lib/services/read-api.ts';
import { SqliteStore, createSqliteDatabase } from '../../lib/storage/sqlite/sqlite-store.ts';
import { VisibleTable } from '../../lib/storage/table/visible-table.ts';
import { TEST_CLUSTER_ID } from '../storage/sqlite/store-suite.ts';
import { effort } from '../support/effort.ts';
import { FakeClock } from '../support/fake-clock.ts';
import { LogWriter, answer, del, put } from '../support/log-writer.ts';
import { noMetrics } from '../support/no-metrics.ts';

const NOW_MS = 1_000;

describe('listing keys that SQLite does not have yet', () => {
  let directory: string;
  let store: SqliteStore;
  let log: LogWriter;
  let table: VisibleTable;
  let source: ListingSource;
  let awaitedLsns: number[];

  // The clock stands still, so the table applies writes only on request, or once a buffer is full.
  beforeEach(async () => {
    directory = await mkdtemp(join(tmpdir(), 'shiplog-key-listing-'));
    const path = join(directory, 'table.sqlite');
    createSqliteDatabase(path, { clusterId: TEST_CLUSTER_ID });
    store = await SqliteStore.open({ path });
    table = new VisibleTable({
      store,
      cacheBytes: 1_024 * MIB,
      clock: new FakeClock(),
      time: { nowMs: () => NOW_MS, advanceTo: () => {} },
      logger: SILENT_LOGGER,
      metrics: noMetrics(),
      onApplied: () => {},
      onFailed: (error) => expect.fail(String(error)),
    });
    log = new LogWriter();
    table.show([log.beginEpoch(1)]);
    awaitedLsns = [];
    source = {
      engine: { store, table, history: log.history },
      untilApplied: (lsn) => (awaitedLsns.push(lsn), table.appliedThrough(lsn)),
    };
  });

  afterEach(async () => {
    await table.stop();
    await store.close();
    await rm(directory, { recursive: true });
  });

  function write(operations: readonly (DataOperation | IdempotencyOperation)[]): void {
    if (operations.length > 0) table.show([log.write(...operations)]);
  }

  function putMany(prefix: string, count: number): void {
    write(Array.from({ length: count }, (_, index) => put(`${prefix}${(index * 7_919) % count}`, 'v')));
  }

  async function answersTo(requests: readonly KeyListRequest[]): Promise<unknown[]> {
    const answers = [];
    for (const request of requests) {
      answers.push(await listKeys(source, request), await countKeys(source, request));
    }
    return answers;
  }

  /** The cache has all rows here, because it has seen each write. Without a scan, it does not know that. */
  async function answersFromCache(requests: readonly KeyListRequest[]): Promise<unknown[]> {
    const isComplete = stub(table.cacheFill, 'isComplete').get(() => true);
    return answersTo(requests).finally(() => isComplete.restore());
  }

  it('takes rows from a complete cache, up to the limit of bytes', async () => {
    write(Array.from({ length: 40 }, (_, index) => put(`k${index}`, 'v'.repeat(MIB / 2))));
    await table.appliedThrough(log.lsn);
    const request = { limit: 100, detail: 'value' } as const;
    const expected = await answersTo([request]);
    const scan = spy(store, 'scan');
    expect(await answersFromCache([request])).to.deep.equal(expected);
    expect(expected[0]).to.include({ isLast: false });
    expect(scan.args.map(([, asked]) => (asked as KeyListRequest).detail)).to.deep.equal(['key', undefined]);
  });

  it('takes no row from the cache that has changed during the listing', async () => {
    for (const change of [put('a', 'new'), del('a')]) {
      write([put('a', 'old')]);
      await table.appliedThrough(log.lsn);
      const answers = answersFromCache([{ limit: 1, detail: 'value' }]);
      write([change]);
      table.get('a');
      expect((await answers)[0]).to.have.nested.property('entries[0].value', 'old');
    }
  });

  it('gives the same answers as after waiting for SQLite', async function () {
    this.timeout(180_000);
    const parts = ['a', 'b', '/', '\0', '\uffff', '😀', PAGE_MARK + '0'.repeat(PAGE_ID_LENGTH)];
    const text = fc.array(fc.constantFrom(...parts), { maxLength: 3 }).map((some) => some.join(''));
    const hash = `${typeMarkOf('hash')}[\n["f","v"]\n]}`;
    const value = fc.constantFrom('', 'é', hash, `${typeMarkOf('string')}s`, Buffer.from([0xff, 0]));
    const deadline = fc.constantFrom(undefined, NOW_MS, NOW_MS + 1);
    const writes = fc.array(fc.tuple(text, fc.option(value, { freq: 3 }), deadline), {
      maxLength: 40,
      size: 'max',
    });
    const listing = fc.record(
      {
        prefix: fc.constantFrom('', '', 'a', 'a/'),
        limit: fc.constantFrom(1, 2, 5, 100),
        detail: fc.constantFrom('key', 'position', 'type', 'value' as const),
        bound: fc.tuple(fc.constantFrom('from', 'before', 'after'), text),
        isReverse: fc.boolean(),
        showsPages: fc.boolean(),
        delimiter: fc.constantFrom('/', 'b/'),
      },
      { requiredKeys: ['prefix', 'limit', 'detail'] },
    );
    let runCount = 0;
    await fc.assert(
      fc.asyncProperty(
        fc.tuple(writes, writes, writes),
        fc.constantFrom(0, 0, 1_000, 2_500),
        fc.array(listing, { minLength: 8, maxLength: 8 }),
        async ([stored, older, newer], otherCount, listings) => {
          const root = `${(runCount += 1)}:`;
          const writeAll = (some: typeof stored): void =>
            write(
              some.map(([key, got, atMs]) => (got === null ? del(root + key) : put(root + key, got, atMs))),
            );
          const requests = listings.map(({ bound, prefix, ...rest }) => ({
            ...rest,
            prefix: root + prefix,
            ...(bound !== undefined && { [bound[0]]: root + bound[1] }),
          }));
          writeAll(stored);
          await table.appliedThrough(log.lsn);
          writeAll(older);
          // These listings begin the index of pending keys, which the later ones have to extend.
          await answersTo(requests.slice(0, 1));
          putMany(runCount % 2 === 0 ? '!' : '~', otherCount);
          write([{ ...answer('0'), requestId: Buffer.from(root.padEnd(16)).toString('hex') }]);
          writeAll(newer);
          const early = await answersTo(requests);
          expect(await answersFromCache(requests)).to.deep.equal(early);
          await table.appliedThrough(log.lsn);
          expect(early).to.deep.equal(await answersTo(requests));
          expect(awaitedLsns).to.deep.equal([]);
        },
      ),
      { numRuns: effort({ quick: 30, full: 1_000 }) },
    );
  });

  it('handles few of many pending keys for a short page, whatever their order', async () => {
    const count = 3 * OVERLAY_KEYS_MAX;
    const keyAt = (index: number): string => String(index).padStart(5, '0');
    const orders = [(at: number) => at, (at: number) => count - 1 - at, (at: number) => (at * 7_919) % count];
    for (const [order, indexAt] of orders.entries()) {
      const prefix = `${order}/`;
      write(Array.from({ length: count }, (_, at) => put(prefix + keyAt(indexAt(at)), 'v')));
      write([del(prefix + keyAt(0)), put(prefix + keyAt(count - 1), 'v', NOW_MS)]);
      // Each search sorts more runs of the index.
      for (let round = 0; round < 40; round += 1) {
        await listKeys(source, { prefix: '~', limit: 1, detail: 'key' });
      }
      for (const isReverse of [false, true]) {
        const { entries, isLast } = await listKeys(source, { prefix, limit: 2, detail: 'key', isReverse });
        const indexes = isReverse ? [count - 2, count - 3] : [1, 2];
        expect(entries.map(({ key }) => key)).to.deep.equal(indexes.map((index) => prefix + keyAt(index)));
        expect(isLast).to.equal(false);
      }
    }
    expect(awaitedLsns).to.deep.equal([]);
  });

  it('does not wait for a long page either, while a large transaction is being gathered', async () => {
    putMany('a/', 60_000);
    expect((await listKeys(source, { prefix: 'a/', limit: 1_000, detail: 'key' })).entries).to.have.length(
      1_000,
    );
    expect(awaitedLsns).to.deep.equal([]);
  });

  it('waits only for the older writes if the range has very many', async () => {
    putMany('a/', 2 * OVERLAY_KEYS_MAX);
    const lastLsn = log.lsn;
    putMany('b/', 3_000);
    expect((await countKeys(source, { prefix: 'a/' })).count).to.equal(2 * OVERLAY_KEYS_MAX);
    expect(awaitedLsns).to.have.length(1);
    expect(awaitedLsns[0]).to.be.within(lastLsn - OVERLAY_KEYS_MAX, lastLsn - 1);
  });

  it('adds the newer writes to the older ones that it has waited for', async () => {
    putMany('a/', 2 * OVERLAY_KEYS_MAX);
    const applying = table.appliedThrough(log.lsn);
    // The transaction has begun after this turn.
    await Promise.resolve();
    await Promise.resolve();
    write([del('a/0'), put('a/00', 'v')]);
    const untilApplied = (): Promise<void> => applying;
    // With a delimiter, even a short page needs all pending keys.
    const request = { prefix: 'a/', delimiter: '/', limit: 2, detail: 'key' } as const;
    const list = await listKeys({ ...source, untilApplied }, request);
    expect(table.applied.lsn).to.equal(log.lsn - 2);
    expect(list.entries).to.deep.equal([{ key: 'a/00' }, { key: 'a/1' }]);
    expect(list.position.lsn).to.equal(log.lsn);
  });

  it('waits for large values only if it has to read them', async () => {
    write([put('a', 'v'.repeat(OVERLAY_VALUE_BYTES_MAX + 1))]);
    expect((await listKeys(source, { limit: 9, detail: 'position' })).entries).to.have.length(1);
    expect(awaitedLsns).to.deep.equal([]);
    expect((await listKeys(source, { limit: 9, detail: 'value' })).entries).to.have.length(1);
    expect(awaitedLsns).to.deep.equal([log.lsn]);
  });

  it('skips no stored key on a page that is full of large values', async () => {
    const large = 'v'.repeat(LIMITS.readBytesMax / 2 + MIB);
    write([put('b', large), put('c', large)]);
    await table.appliedThrough(log.lsn);
    write([put('a', 'v'), put('d', 'v')]);
    const { entries, isLast } = await listKeys(source, { limit: 9, detail: 'value' });
    expect([entries.map(({ key }) => key), isLast]).to.deep.equal([['a', 'b'], false]);
  });

  it('shows one moment if SQLite applies newer writes just before it reads', async () => {
    write([put('a', 'old'), put('b', 'old')]);
    await table.appliedThrough(log.lsn);
    write([put('a', 'pending')]);
    // The store commits before the table hears of it.
    const newer = log.write(del('a'), put('b', 'new'));
    await store.apply([log.batches.at(-2)!, newer]);
    const { position, entries } = await listKeys(source, { limit: 9, detail: 'value' });
    expect(entries.map(({ key, value }) => [key, value])).to.deep.equal([['b', 'new']]);
    expect(position.lsn).to.equal(newer.lastLsn);
  });
});
