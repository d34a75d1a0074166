/** What every store must do. Run on the real one and on its fake. */
import { deepStrictEqual } from 'node:assert';
import { expect } from 'chai';
import * as fc from 'fast-check';
import { isShiplogError } from '../../../lib/base/errors.ts';
import { typeMarkOf } from '../../../lib/protocol/collection-mark.ts';
import { type KeyDetail, boundsOf, foldedKey } from '../../../lib/protocol/key-range.ts';
import type { KeyedRow, StoredRow } from '../../../lib/protocol/row.ts';
import { PAGE_MARK, pageKeyOf } from '../../../lib/protocol/pages.ts';
import type { KeyPage, KeyPageRequest } from '../../../lib/storage/table/read/scans.ts';
import type { RowsCheck, Store, TableCopy } from '../../../lib/storage/table/store.ts';
import { answer, del, LogWriter, put, row, storedOf, testEpoch } from '../../support/log-writer.ts';
import { digestOf, rollingDigestOf } from '../../support/memory-store.ts';
import { BINARY, EVERY_BYTE } from '../../support/binary-values.ts';

export const TEST_CLUSTER_ID = 'c'.repeat(32);

/** A place where one store lives. */
export interface StoreFixture {
  /** Opens it, empty the first time, of cluster TEST_CLUSTER_ID. */
  open(): Promise<Store>;
  openSnapshot(path: string): Promise<Store>;
  /** A path where nothing is yet. */
  newPath(): string;
  dispose(): Promise<void>;
}

export function storeSuite(name: string, createFixture: () => Promise<StoreFixture>): void {
  describe(`${name} as a store`, () => {
    let fixture: StoreFixture;
    let store: Store;
    let log: LogWriter;

    beforeEach(async () => {
      fixture = await createFixture();
      store = await fixture.open();
      log = new LogWriter();
    });

    afterEach(async () => {
      await store.close();
      await fixture.dispose();
    });

    it('starts empty, at LSN 0, in the cluster it was created for', async () => {
      expect(store.applied).to.include({ clusterId: TEST_CLUSTER_ID, lsn: 0, chain: 0 });
      expect(store.applied.history.epochs).to.deep.equal([]);
      expect(store.get('key')).to.equal(undefined);
      expect(await store.scan('countRows', undefined)).to.equal(0);
    });

    it('offers no list or stream without a deadline for eviction', async () => {
      const puts = (['list', 'set', 'stream'] as const).map((type) =>
        put(type, `${typeMarkOf(type)}[\n"a"\n]}`),
      );
      await store.apply([log.beginEpoch(1), log.write(...puts)]);
      const terms = { nowMs: 0, evictsAll: true, sparedTtlMs: 0, victimsThroughLsn: 9 };
      const { victims } = await store.scan('evictionSlice', { bounds: boundsOf({}), ...terms });
      expect(victims.map(({ key }) => key)).to.deep.equal(['set']);
    });

    it('shows what was applied, with the LSN of the last write', async () => {
      await store.apply([
        log.beginEpoch(1),
        log.write(put('a', '1'), put('b', '2')),
        log.write(put('a', '3')),
      ]);
      expect(store.get('a')).to.deep.equal(row('3', 4));
      expect(store.get('b')).to.deep.equal(row('2', 3));
      expect([store.has('a'), store.has('c')]).to.deep.equal([true, false]);
      expect(store.applied).to.include({ lsn: 4, chain: log.chain });
      expect(await store.scan('countRows', undefined)).to.equal(2);
    });

    it('sums up the bytes of live keys by folder', async () => {
      await store.apply([
        log.beginEpoch(1),
        log.write(
          put('a:b::é', '\0é'),
          put('a:b::2', Buffer.from([255, 0]), 11),
          put('a:c::', 'old', 10),
          put('a:d', ''),
          put('b', 'x'),
        ),
      ]);
      const request = { bounds: boundsOf({ prefix: 'a:' }), prefix: 'a:', delimiter: '::', nowMs: 10 };
      expect(await store.scan('usageSlice', request)).to.deep.equal({
        folders: [{ prefix: 'a:b::', keys: 2, bytes: 18, permanentKeys: 1, permanentBytes: 10 }],
        direct: { keys: 1, bytes: 3, permanentKeys: 1, permanentBytes: 3 },
        largestKeys: [
          { key: 'a:b::é', bytes: 10 },
          { key: 'a:b::2', bytes: 8 },
          { key: 'a:d', bytes: 3 },
        ],
        next: undefined,
      });
    });

    it('keeps the exact sizes of prefixes whose keys change while they are counted', async () => {
      // JavaScript and SQLite order the last two folders differently.
      const folders = ['a/\0', 'b', 'a/\uffff', 'a/😀'];
      const keyAt = (index: number): string => `${folders[index % folders.length]}${index}`;
      const prefixes = ['a/', 'a/😀', 'b', 'none'];
      const keys = Array.from({ length: 5_000 }, (_, index) => keyAt(index));
      await store.apply([log.beginEpoch(1), ...keys.slice(0, 4_500).map((key) => log.write(put(key, 'é')))]);
      for (let round = 0; round < 4; round += 1) {
        await store.meterPrefixes(prefixes);
        const changed = keys.filter((_, index) => index % 97 === round % 2);
        const values = [undefined, 'longer é', BINARY];
        const operations = changed.map((key, index) => {
          const value = values[(index + round) % values.length];
          return value === undefined ? del(key) : put(key, value, 1);
        });
        await store.apply([log.write(...operations)]);
      }
      for (const prefix of prefixes) {
        const bytes = keys
          .filter((key) => key.startsWith(prefix) && store.get(key) !== undefined)
          .reduce((sum, key) => sum + Buffer.byteLength(key) + Buffer.byteLength(store.get(key)!.value), 0);
        expect(store.prefixSizes.get(prefix), prefix).to.deep.equal({ bytes, isCounting: false });
      }
      await store.meterPrefixes([]);
      expect(store.prefixSizes.size).to.equal(0);
    });

    it('keeps the deadline of a row, in copies too, until a put without one', async () => {
      await store.apply([
        log.beginEpoch(1),
        log.write(put('a', '1', 1_800_000_000_000), put('b', '2', Number.MAX_SAFE_INTEGER), put('c', '3', 0)),
      ]);
      await store.close();
      store = await fixture.open();
      expect(['a', 'b', 'c'].map((key) => store.get(key)!.expiresAtMs)).to.deep.equal([
        1_800_000_000_000,
        Number.MAX_SAFE_INTEGER,
        0,
      ]);
      const path = fixture.newPath();
      await (
        await store.exportSnapshot(path)
      ).sha256;
      const copy = await fixture.openSnapshot(path);
      await store.apply([log.write(put('a', '1'), put('b', '2', 5))]);
      expect(['a', 'b'].map((key) => store.get(key))).to.deep.equal([row('1', 5), row('2', 6, 5)]);
      expect(copy.get('a')).to.deep.equal(row('1', 2, 1_800_000_000_000));
      await copy.close();
    });

    it('keeps a renewed value until its last renewal has left the log, but not in a snapshot', async () => {
      const text = { id: 'text', value: '\ufeff1\0ü', lastLsn: 1 };
      const values = [text, { id: 'binary', value: EVERY_BYTE, lastLsn: 1 }];
      const keptIn = (each: Store): unknown[] => values.map(({ id }) => each.renewedValue(id));
      await store.apply([log.beginEpoch(1)], { values, removedThroughLsn: 0 });
      await store.close();
      store = await fixture.open();
      expect(keptIn(store)).to.deep.equal([text.value, EVERY_BYTE]);
      await store.apply([log.write(put('k', 'v'))], {
        values: [{ ...text, lastLsn: 2 }],
        removedThroughLsn: 1,
      });
      expect(keptIn(store)).to.deep.equal([text.value, undefined]);
      const { path, sha256 } = await store.exportSnapshot(fixture.newPath());
      await sha256;
      const copy = await fixture.openSnapshot(path);
      const found = keptIn(copy);
      await copy.close();
      expect(found).to.deep.equal([undefined, undefined]);
    });

    it('hides pages on request, but no key that sorts among them', async () => {
      const pages = ['a', 'b/ü\0', 'gone/c'].flatMap((root) =>
        ['1', '5', 'f'].map((digit) => pageKeyOf(root, digit.repeat(32))),
      );
      const keys = ['a', `a${PAGE_MARK}3`, pageKeyOf('a', 'X'.repeat(32)), 'b/ü\0'];
      const whole = { bounds: boundsOf({}), nowMs: 0, pages: 'hidden' } as const;
      const listed = async (more: Partial<KeyPageRequest>): Promise<unknown[]> => {
        const request = { ...whole, limit: 99, detail: 'key', bytesMax: 0, isReverse: false } as const;
        const { entries, isLast } = await store.scan('keyPage', {
          ...request,
          prefix: '',
          delimiter: undefined,
          ...more,
        });
        return [...entries.map(({ key }) => key), isLast];
      };
      await store.apply([log.beginEpoch(1), log.write(...keys.map((key) => put(key, 'v')))]);
      expect([store.hasHadPages, await listed({ pages: 'only' })]).to.deep.equal([false, [true]]);
      await store.apply([log.write(...pages.map((key) => put(key, 'v')))]);
      expect(store.hasHadPages).to.equal(true);
      expect(await listed({ limit: 4 })).to.deep.equal([...keys, true]);
      expect(await listed({ isReverse: true })).to.deep.equal([...keys.toReversed(), true]);
      expect(await listed({ delimiter: '/' })).to.deep.equal([...keys.slice(0, 3), 'b/', true]);
      expect(await listed({ pages: 'only', detail: 'position' })).to.deep.equal([...pages, true]);
      expect(await store.scan('countKeys', whole)).to.include({ count: 4 });
      expect(await store.scan('countKeys', { ...whole, pages: undefined })).to.include({ count: 13 });
      const { path, sha256 } = await store.exportSnapshot(fixture.newPath());
      await sha256;
      const copy = await fixture.openSnapshot(path);
      const found = copy.hasHadPages;
      await copy.close();
      expect(found).to.equal(true);
    });

    it('returns binary values as Buffers on every path, and text that replaces them as text', async () => {
      const bytes = range(128).map((index) => put(`byte ${index}`, Buffer.from([0x80 + index])));
      await store.apply([log.beginEpoch(1), log.write(put('now text', BINARY), put('now binary', 'a'))]);
      await checked(store);
      await store.apply([
        log.write(...bytes, put('long', EVERY_BYTE, 7), put('now text', 'a'), put('now binary', BINARY)),
      ]);
      expect(await checked(store)).to.include({ isSound: true, digest: rollingDigestOf(log.fold()) });
      await store.close();
      store = await fixture.open();

      const expected = log.fold();
      const path = fixture.newPath();
      await (
        await store.exportSnapshot(path)
      ).sha256;
      const snapshot = await fixture.openSnapshot(path);
      const copy = await store.copyTable(fixture.newPath());
      const { entries } = await store.scan('keyPage', {
        bounds: boundsOf({}),
        nowMs: undefined,
        isReverse: false,
        limit: 1_000,
        detail: 'value',
        bytesMax: 10_000,
        prefix: '',
        delimiter: undefined,
      });
      const found = [
        ...[store, snapshot].map((each) => [...expected.keys()].map((key) => ({ key, ...each.get(key)! }))),
        entries as KeyedRow[],
        store.rowsAfter(0),
        copy.rows(),
      ];
      for (const rows of found) {
        const table = new Map<string, StoredRow>();
        for await (const each of rows) table.set(each.key, storedOf(each));
        // Unlike chai, this assertion tells a Buffer from a Uint8Array.
        deepStrictEqual(table, expected);
      }
      await snapshot.close();
      await copy.close();
    });

    it('has no due keys before the first row with a deadline is applied, and finds that row after', async () => {
      await store.apply([log.beginEpoch(1), log.write(put('a', '1'))]);
      expect(await store.dueKeys(10, 5)).to.deep.equal([]);
      await store.apply([log.write(put('b', '2', 7))]);
      expect(await store.dueKeys(10, 5)).to.deep.equal([{ key: 'b', expiresAtMs: 7 }]);
    });

    it('keeps the first answers to requests, in copies too, and none of them is a row', async () => {
      const ask = (from: Store, id: string): ReturnType<Store['idempotencyRecordOf']> =>
        from.idempotencyRecordOf(Buffer.from(id.repeat(32), 'hex'));
      await store.apply([log.beginEpoch(1), log.write(put('a', '1'))]);
      expect(ask(store, 'a')).to.equal(undefined);
      await store.apply([
        log.write(put('a', '2'), answer('a')),
        log.write(answer('b', '{"absent":true}', 'f')),
      ]);
      await store.close();
      store = await fixture.open();
      const path = fixture.newPath();
      await (
        await store.exportSnapshot(path)
      ).sha256;
      await store.apply([log.write(answer('c', '{"count":"5"}'))]);
      const copy = await fixture.openSnapshot(path);
      for (const each of [store, copy]) {
        expect(ask(each, 'a')).to.deep.equal({ lsn: 4, fingerprint: '0'.repeat(16), outcome: '' });
        expect(ask(each, 'b')).to.deep.equal({
          lsn: 5,
          fingerprint: 'f'.repeat(16),
          outcome: '{"absent":true}',
        });
      }
      expect([ask(store, 'c')?.lsn, ask(copy, 'c')]).to.deep.equal([6, undefined]);
      expect(await store.scan('countRows', undefined)).to.equal(1);
      await copy.close();
    });

    it('carries out puts and deletes of one key in their order within a transaction', async () => {
      await store.apply([
        log.beginEpoch(1),
        log.write(put('a', '1'), del('a'), put('b', '1'), put('c', '1'), del('c'), put('c', '2')),
      ]);
      expect(store.get('a')).to.equal(undefined);
      expect(store.get('c')).to.deep.equal(row('2', 7));
      await store.apply([log.write(del('b')), log.write(del('never there'))]);
      expect(store.get('b')).to.equal(undefined);
      expect(store.applied.lsn).to.equal(9);
    });

    it('gives any text back byte for byte, as key and as value', async () => {
      const texts = [
        '',
        '\0',
        'a\0b',
        '\0\0',
        '\uFEFFbom',
        '😀',
        '\u{10FFFF}',
        'é',
        'e\u0301',
        '__proto__',
        "'; DROP TABLE kv; --",
        '0',
        '1e3',
        ' 1 ',
        '\r\n',
        '\u2028',
      ];
      const keys = texts.filter((text) => text !== '');
      await store.apply([
        log.beginEpoch(1),
        log.write(...keys.map((key) => put(key, key))),
        log.write(put('empty', '')),
      ]);
      for (const key of keys) expect(store.get(key)?.value).to.equal(key);
      expect(store.get('empty')?.value).to.equal('');
      expect(await store.scan('countRows', undefined)).to.equal(keys.length + 1);
    });

    it('keeps long values as text, with the digest of text, wherever short ones end', async () => {
      const values = ['x', 'é', '€', '😀', '\0', '\uFEFF'].flatMap((character) =>
        [32, 33, 48, 49, 64, 65, 96, 97, 192, 193, 5_000].map((count) => character.repeat(count)),
      );
      await store.apply([log.beginEpoch(1)]);
      await checked(store);
      await store.apply([log.write(...values.map((value, index) => put(`key ${index}`, value)))]);
      expect(values.map((_, index) => store.get(`key ${index}`)?.value)).to.deep.equal(values);
      expect(await checked(store)).to.include({ isSound: true, digest: rollingDigestOf(log.fold()) });
    });

    it('takes a value of 16 MiB', async () => {
      const value = 'v€'.repeat(4 * 1024 * 1024);
      expect(Buffer.byteLength(value)).to.equal(16 * 1024 * 1024);
      await store.apply([log.beginEpoch(1), log.write(put('large', value))]);
      expect(store.get('large')?.value === value).to.equal(true);
    });

    it('refuses a batch that does not follow directly', async () => {
      await store.apply([log.beginEpoch(1)]);
      const second = log.write(put('a', '1'));
      const third = log.write(put('a', '2'));
      expect(await rejection(store.apply([third]))).to.match(/holds LSNs 3 to 3, expected 2 and on/);
      await store.apply([second]);
      expect(await rejection(store.apply([second]))).to.match(/holds LSNs 2 to 2, expected 3 and on/);
      expect(await rejection(store.apply([third, third]))).to.match(/holds LSNs 3 to 3, expected 4 and on/);
      expect(store.get('a')).to.deep.equal(row('1', 2));
      await store.apply([third]);
      expect(store.get('a')).to.deep.equal(row('2', 3));
    });

    it('keeps the epoch history with the rows', async () => {
      await store.apply([log.beginEpoch(1), log.write(put('a', '1'))]);
      const endChain = log.chain;
      await store.apply([log.beginEpoch(3), log.write(put('a', '2'))]);
      const expected = [
        { ...testEpoch(1), firstLsn: 1, lastLsn: 2, endChain },
        { ...testEpoch(3), firstLsn: 3, lastLsn: null, endChain: null },
      ];
      expect(store.applied.history.epochs).to.deep.equal(expected);
      await store.close();
      store = await fixture.open();
      expect(store.applied.history.epochs).to.deep.equal(expected);
    });

    it('has everything after it was closed and opened again', async () => {
      await store.apply([log.beginEpoch(1), log.write(put('a', '1'), put('b', '2'))]);
      await store.close();
      store = await fixture.open();
      expect(store.applied).to.include({ clusterId: TEST_CLUSTER_ID, lsn: 3, chain: log.chain });
      expect(store.get('a')).to.deep.equal(row('1', 2));
      await store.apply([log.write(put('c', '3'))]);
      expect(store.get('c')).to.deep.equal(row('3', 4));
    });

    it('reports a checkpoint at the applied position', async () => {
      await store.apply([log.beginEpoch(1), log.write(put('a', '1'))]);
      expect(await store.checkpoint()).to.deep.equal({ lsn: 2, chain: log.chain });
      expect(await store.checkpoint()).to.deep.equal({ lsn: 2, chain: log.chain });
    });

    it('never reports a checkpoint beyond what was applied when it returned', async () => {
      await store.apply([log.beginEpoch(1)]);
      for (let round = 0; round < 20; round += 1) {
        const atStart = store.applied.lsn;
        const checkpoint = store.checkpoint();
        await store.apply([log.write(put(`key ${round}`, 'x'.repeat(1000)))]);
        const point = await checkpoint;
        if (point === undefined) continue;
        expect(point.lsn).to.be.within(atStart, store.applied.lsn);
      }
      expect(await store.checkpoint()).to.include({ lsn: log.lsn });
    });

    it('exports a copy that opens as a store of the same position', async () => {
      await store.apply([log.beginEpoch(1), log.write(put('a', '1'), put('b\0', '2'))]);
      const path = fixture.newPath();
      const file = await store.exportSnapshot(path);
      expect(file).to.include({ path, lsn: 3, chain: log.chain, clusterId: TEST_CLUSTER_ID });
      expect(file.epoch).to.deep.equal(testEpoch(1));
      expect(await file.sha256).to.match(/^[0-9a-f]{64}$/);
      await store.apply([log.write(del('a'))]);

      const copy = await fixture.openSnapshot(path);
      try {
        expect(copy.applied).to.include({ lsn: 3, chain: file.chain, clusterId: TEST_CLUSTER_ID });
        expect(copy.applied.history.epochs).to.deep.equal(log.history.epochs);
        expect(copy.get('a')).to.deep.equal(row('1', 2));
        await copy.apply([log.batches.at(-1)!]);
        expect((await copy.beginDigest().digest).sha256).to.equal((await store.beginDigest().digest).sha256);
      } finally {
        await copy.close();
      }
    });

    it('exports one position, the state folded up to it, while batches are applied', async () => {
      await store.apply([
        log.beginEpoch(1),
        log.write(...range(2000).map((index) => put(`key ${index}`, 'before'))),
      ]);
      const path = fixture.newPath();
      const progress = { exported: false };
      const exporting = store.exportSnapshot(path).finally(() => {
        progress.exported = true;
      });
      while (!progress.exported) {
        await store.apply([
          log.write(
            ...range(50).map((index) => put(`key ${(index * 37 + log.lsn) % 2000}`, `at ${log.lsn}`)),
            del(`key ${log.lsn % 2000}`),
          ),
        ]);
      }
      const file = await exporting;
      await file.sha256;
      const copy = await fixture.openSnapshot(path);
      try {
        expect((await copy.beginDigest().digest).sha256).to.equal(digestOf(log.fold(file.lsn)).sha256);
      } finally {
        await copy.close();
      }
    });

    it('digests exactly the position at which the digest was begun', async () => {
      await store.apply([
        log.beginEpoch(1),
        log.write(...range(3000).map((index) => put(`key ${index}`, `${index}`))),
      ]);
      const at = { lsn: store.applied.lsn, chain: store.applied.chain };
      const { begun, digest } = store.beginDigest();
      await begun;
      await store.apply([log.write(...range(3000).map((index) => put(`key ${index}`, 'after')))]);
      expect(await digest).to.deep.equal({ ...at, ...digestOf(log.fold(at.lsn)) });
    });

    it('has equal digests exactly where tables are equal', async () => {
      await store.apply([log.beginEpoch(1), log.write(put('a', 'bc'))]);
      const first = await store.beginDigest().digest;
      await store.apply([log.write(put('a', 'bc'))]);
      const rewritten = await store.beginDigest().digest;
      expect(first.rowCount).to.equal(1);
      expect(rewritten.sha256).to.not.equal(first.sha256);
      expect(digestOf(new Map([['ab', row('c', 2)]])).sha256).to.not.equal(first.sha256);
      expect(digestOf(new Map([['a', row('bc', 2)]])).sha256).to.equal(first.sha256);
      expect(digestOf(new Map([['a', row('bc', 2, 0)]])).sha256).to.not.equal(first.sha256);
    });

    it('equals the fold of any operations, in any split into transactions', async () => {
      const key = fc.constantFrom('a', 'b', 'c', '\0', 'ä', 'é', '\u{1F600}', 'zz');
      const operation = fc.oneof(
        {
          weight: 3,
          arbitrary: fc
            .record({
              key,
              value: fc.string({ unit: 'grapheme', maxLength: 20 }),
              expiresAtMs: fc.option(fc.maxSafeNat(), { nil: undefined }),
            })
            .map(({ key, value, expiresAtMs }) => put(key, value, expiresAtMs)),
        },
        { weight: 1, arbitrary: key.map((each) => del(each)) },
      );
      const transactions = fc.array(
        fc.array(fc.array(operation, { minLength: 1, maxLength: 6 }), { minLength: 1, maxLength: 4 }),
        { maxLength: 4 },
      );
      await store.apply([log.beginEpoch(1)]);
      await checked(store);
      await fc.assert(
        fc.asyncProperty(transactions, async (generated) => {
          for (const transaction of generated) {
            await store.apply(transaction.map((operations) => log.write(...operations)));
          }
          const expected = log.fold();
          for (const each of ['a', 'b', 'c', '\0', 'ä', 'é', '\u{1F600}', 'zz']) {
            expect(store.get(each)).to.deep.equal(expected.get(each) satisfies StoredRow | undefined);
          }
          expect(store.applied).to.include({ lsn: log.lsn, chain: log.chain });
          expect(store.rollingDigest).to.deep.equal({ lsn: log.lsn, digest: rollingDigestOf(expected) });
        }),
        { numRuns: 50 },
      );
      expect((await checked(store)).isSound).to.equal(true);
      expect((await store.beginDigest().digest).sha256).to.equal(digestOf(log.fold()).sha256);
    });

    it('has a rolling digest once the table was read, and keeps it up to date', async () => {
      await store.apply([
        log.beginEpoch(1),
        log.write(put('a', '1'), put('b', '2'), put('long', 'x'.repeat(1000))),
      ]);
      expect(store.rollingDigest).to.equal(undefined);
      expect(await checked(store)).to.deep.equal({
        lsn: 4,
        rowCount: 3,
        isSound: null,
        digest: rollingDigestOf(log.fold()),
      });
      await store.apply([log.write(put('a', '1'), del('b'), put('long', 'x'.repeat(999)))]);
      expect(store.rollingDigest).to.deep.equal({ lsn: 7, digest: rollingDigestOf(log.fold()) });
      expect(store.rollingDigest!.digest).to.not.equal(rollingDigestOf(log.fold(4)));
      await store.close();
      store = await fixture.open();
      expect(await checked(store)).to.deep.equal({
        lsn: 7,
        rowCount: 2,
        isSound: null,
        digest: rollingDigestOf(log.fold()),
      });
    });

    it('reads the table beside what is applied, and finds it as it was written', async () => {
      await store.apply([
        log.beginEpoch(1),
        log.write(...range(20_000).map((index) => put(`key ${index}`, `${index}`))),
      ]);
      for (const isSound of [null, true]) {
        let check: RowsCheck | undefined;
        for (let round = 0; check === undefined; round += 1) {
          check = await store.checkRows();
          // Rows that were read and rows that were not; the last ones, whose places become free; new ones in
          // their places.
          const touched = range(500).map((index) => (index * 41 + round) % 20_000);
          const written = [
            ...touched.map((index) =>
              index % 3 === 0 ? del(`key ${index}`) : put(`key ${index}`, `round ${round}`),
            ),
            ...range(100).map((index) => put(`new ${round} ${index}`, 'x')),
          ];
          const removed = range(100).map((index) => del(`new ${round - 1} ${index}`));
          if (check === undefined) await store.apply([log.write(...removed), log.write(...written)]);
        }
        const table = log.fold();
        expect(check).to.deep.equal({
          lsn: log.lsn,
          digest: rollingDigestOf(table),
          rowCount: check.rowCount,
          isSound,
        });
      }
    });

    it('shows each key its own row, wherever rows have been or gone since the table was read', async () => {
      const keys = range(300).map((index) => `key ${index}`);
      await store.apply([log.beginEpoch(1), log.write(...keys.map((key) => put(key, 'first')))]);
      for (let round = 0; round < 4; round += 1) {
        if (round % 2 === 0) await checked(store);
        const table = log.fold();
        for (const key of [...keys, 'none']) {
          expect(store.get(key)?.value, key).to.equal(table.get(key)?.value);
        }
        // The last rows leave, and others take their places; some of those come back to another.
        await store.apply([log.write(...keys.slice(200 - 20 * round).map(del))]);
        await store.apply([
          log.write(
            ...keys
              .slice(150)
              .toReversed()
              .map((key) => put(key, `round ${round}`)),
          ),
        ]);
        const later = log.fold();
        for (const key of keys) expect(store.get(key)?.lsn, key).to.equal(later.get(key)?.lsn);
      }
    });

    describe('asked for the rows after an LSN', () => {
      async function rowsAfter(lsn: number): Promise<Map<string, StoredRow>> {
        const rows = new Map<string, StoredRow>();
        for await (const each of store.rowsAfter(lsn)) {
          expect(rows.has(each.key), `${each.key} came twice`).to.equal(false);
          rows.set(each.key, storedOf(each));
        }
        return rows;
      }

      it('gives those whose last write is later, and no others', async () => {
        await store.apply([
          log.beginEpoch(1),
          log.write(put('old', '1'), put('again', '1'), put('gone', '1')),
          log.write(put('again', '2'), del('gone'), put('new\0', '😀')),
        ]);
        expect(await rowsAfter(4)).to.deep.equal(
          new Map([
            ['again', row('2', 5)],
            ['new\0', row('😀', 7)],
          ]),
        );
        expect(await rowsAfter(3)).to.have.keys('again', 'new\0');
        expect(await rowsAfter(0)).to.deep.equal(log.fold());
        expect(await rowsAfter(7)).to.have.lengthOf(0);
      });

      it('gives all of many, and of large ones', async () => {
        await store.apply([
          log.beginEpoch(1),
          log.write(...range(2500).map((index) => put(`key ${index}`, `${index}`))),
          log.write(...range(5).map((index) => put(`large ${index}`, 'x'.repeat(700_000)))),
        ]);
        const rows = await rowsAfter(1_001);
        expect(rows.size).to.equal(1505);
        expect(rows).to.deep.equal(new Map([...log.fold()].filter(([, { lsn }]) => lsn > 1_001)));
      });

      it('gives one state, whatever is applied meanwhile', async () => {
        await store.apply([
          log.beginEpoch(1),
          log.write(...range(2500).map((index) => put(`key ${index}`, 'before'))),
        ]);
        const expected = log.fold();
        const rows = new Map<string, StoredRow>();
        for await (const each of store.rowsAfter(0)) {
          if (rows.size === 0) {
            await store.apply([
              log.write(
                ...range(2500).map((index) =>
                  index % 2 === 0 ? del(`key ${index}`) : put(`key ${index}`, 'after'),
                ),
                put('late', '1'),
              ),
            ]);
          }
          rows.set(each.key, storedOf(each));
        }
        expect(rows).to.deep.equal(expected);
        expect(await rowsAfter(2501)).to.have.lengthOf(1251);
      });

      it('unblocks checkpoints after a reader leaves the loop early', async () => {
        await store.apply([
          log.beginEpoch(1),
          log.write(...range(2500).map((index) => put(`key ${index}`, 'x'))),
        ]);
        for await (const { lsn } of store.rowsAfter(0)) {
          expect(lsn).to.be.greaterThan(0);
          break;
        }
        await store.apply([log.write(put('a', '1'))]);
        expect(await store.checkpoint()).to.include({ lsn: log.lsn });
      });

      it('says that the store is closed', async () => {
        await store.close();
        expect(await rejection(rowsAfter(0))).to.match(/the store is closed/);
      });
    });

    describe('asked for a copy', () => {
      async function rowsOf(copy: TableCopy): Promise<KeyedRow[]> {
        const rows: KeyedRow[] = [];
        for await (const row of copy.rows()) rows.push(row);
        return rows;
      }

      it('gives all rows of one position in the order of the bytes of their keys, whatever is applied meanwhile', async () => {
        const keys = [
          ...range(2500).map((index) => `key ${index}`),
          'é',
          'z',
          '\0',
          '\uFFFD',
          '\u{1F600}',
          'large',
        ];
        await store.apply([
          log.beginEpoch(1),
          log.write(...keys.map((key) => put(key, key === 'large' ? 'x'.repeat(3_000_000) : `of ${key}`))),
        ]);
        const expected = log.fold();
        const copy = await store.copyTable(fixture.newPath());
        expect([copy.lsn, copy.chain, copy.rowCount, copy.clusterId]).to.deep.equal([
          log.lsn,
          log.chain,
          keys.length,
          TEST_CLUSTER_ID,
        ]);
        expect(copy.history.epochs).to.deep.equal(store.applied.history.epochs);
        await store.apply([log.write(...keys.map((key) => del(key)), put('late', '1'))]);
        const rows = await rowsOf(copy);
        expect(new Map(rows.map((each) => [each.key, storedOf(each)]))).to.deep.equal(expected);
        const inOrder = keys
          .map((key) => Buffer.from(key))
          .toSorted((one, other) => Buffer.compare(one, other))
          .map(String);
        expect(rows.map(({ key }) => key)).to.deep.equal(inOrder);
        // Nobody waits for who reads the copy.
        expect(await store.checkpoint()).to.include({ lsn: log.lsn });
        await copy.close();
      });

      it('gives those with a prefix', async () => {
        await store.apply([
          log.beginEpoch(1),
          log.write(
            ...['a', 'a/', 'a/1', 'a/\u{10FFFF}', 'a/é', 'a0', 'A/1', '%'].map((key) => put(key, '1')),
          ),
        ]);
        const cases = { 'a/': ['a/', 'a/1', 'a/é', 'a/\u{10FFFF}'], '%': ['%'], b: [] };
        for (const [prefix, keys] of Object.entries(cases)) {
          const copy = await store.copyTable(fixture.newPath(), prefix);
          expect((await rowsOf(copy)).map(({ key }) => key)).to.deep.equal(keys);
          await copy.close();
        }
      });

      it('ends with the store', async () => {
        await store.apply([log.beginEpoch(1), log.write(put('a', '1'))]);
        const copy = await store.copyTable(fixture.newPath());
        await store.close();
        expect(await rejection(rowsOf(copy))).to.match(/the store is closed/);
        await copy.close();
        expect(await rejection(store.copyTable(fixture.newPath()))).to.match(/the store is closed/);
      });
    });

    describe('pages of keys', () => {
      const PAGE = {
        nowMs: undefined,
        isReverse: false,
        limit: 1_000,
        detail: 'position' as KeyDetail,
        bytesMax: 1_000,
        prefix: '',
        delimiter: undefined,
      };

      async function fill(keys: readonly string[]): Promise<void> {
        await store.apply([log.beginEpoch(1), ...keys.map((key) => log.write(put(key, `of ${key}`)))]);
      }

      it('tells whether others follow, and the position that it shows', async () => {
        await fill(['b', 'c', 'a']);
        const first = await store.scan('keyPage', {
          ...PAGE,
          bounds: boundsOf({}),
          limit: 2,
          detail: 'value',
        });
        expect(first).to.deep.equal({
          lsn: 4,
          entries: [
            { key: 'a', lsn: 4, expiresAtMs: null, value: 'of a' },
            { key: 'b', lsn: 2, expiresAtMs: null, value: 'of b' },
          ],
          isLast: false,
        });
        const rest = await store.scan('keyPage', { ...PAGE, bounds: boundsOf({ after: 'b' }), limit: 1 });
        expect(rest).to.deep.equal({
          lsn: 4,
          entries: [{ key: 'c', lsn: 3, expiresAtMs: null }],
          isLast: true,
        });
      });

      it('ends where its values are too large, but has one at least', async () => {
        await store.apply([
          log.beginEpoch(1),
          log.write(put('a', 'x'.repeat(2_000)), put('b', 'y'.repeat(600)), put('c', 'z'.repeat(600))),
        ]);
        const keysAfter = async (after: string): Promise<string> =>
          (await store.scan('keyPage', { ...PAGE, bounds: boundsOf({ after }), detail: 'value' })).entries
            .map(({ key }) => key)
            .join('');
        expect([await keysAfter(''), await keysAfter('a'), await keysAfter('b')]).to.deep.equal([
          'a',
          'b',
          'c',
        ]);
      });

      it('tells types and sizes in place of values, and ends where those are too large', async () => {
        const values = {
          a: 'ä\0b',
          b: Buffer.from([0xff, 0, 1]),
          c: '{"~shiplog-c7f3e19a/hash":[\n["a","1"],\n["b","2"]\n]}',
          d: Buffer.from('{"~shiplog-c7f3e19a/string":{"~shiplog-c7f3e19a/\xff', 'latin1'),
          e: 'x'.repeat(1_000),
        };
        await store.apply([
          log.beginEpoch(1),
          log.write(...Object.entries(values).map(([key, value]) => put(key, value))),
        ]);
        const { entries, isLast } = await store.scan('keyPage', {
          ...PAGE,
          bounds: boundsOf({}),
          detail: 'type',
        });
        expect(entries).to.deep.equal([
          { key: 'a', lsn: 2, expiresAtMs: null, summary: { type: 'string', bytes: 4 } },
          { key: 'b', lsn: 3, expiresAtMs: null, summary: { type: 'string', bytes: 3 } },
          { key: 'c', lsn: 4, expiresAtMs: null, summary: { type: 'hash', members: 2 } },
          { key: 'd', lsn: 5, expiresAtMs: null, summary: { type: 'string', bytes: 21 } },
        ]);
        expect(isLast).to.equal(false);
      });

      it('leave out what has expired', async () => {
        await store.apply([
          log.beginEpoch(1),
          log.write(
            put('a', '1'),
            { kind: 'put', key: 'b', value: '1', expiresAtMs: 1_000 },
            { kind: 'put', key: 'c', value: '1', expiresAtMs: 1_001 },
          ),
        ]);
        const range = { bounds: boundsOf({}), nowMs: 1_000 };
        expect((await store.scan('keyPage', { ...PAGE, ...range })).entries).to.deep.equal([
          { key: 'a', lsn: 2, expiresAtMs: null },
          { key: 'c', lsn: 4, expiresAtMs: 1_001 },
        ]);
        expect((await store.scan('countKeys', range)).count).to.equal(2);
      });

      it('leave out what was written later', async () => {
        await fill(['b', 'c', 'a']);
        const range = { bounds: boundsOf({}), throughLsn: 3 };
        expect(
          (await store.scan('keyPage', { ...PAGE, ...range })).entries.map(({ key }) => key),
        ).to.deep.equal(['b', 'c']);
        expect((await store.scan('countKeys', { ...range, nowMs: undefined })).count).to.equal(2);
      });

      it('are together what the range has, each once, whatever the keys, the bounds and the direction', async () => {
        const text = fc.string({
          unit: fc.constantFrom('a', 'b', '/', '\0', 'é', '\uffff', '😀'),
          maxLength: 4,
        });
        const range = fc.record(
          {
            prefix: text,
            from: text,
            before: text,
            delimiter: fc.constantFrom('/', 'a/'),
            isReverse: fc.boolean(),
          },
          { requiredKeys: ['isReverse'] },
        );
        const keys = fc.sample(text, { seed: 7, numRuns: 300 }).filter((key) => key !== '');
        await fill(keys);
        const inOrder = [...new Set(keys)].sort((one, other) =>
          Buffer.compare(Buffer.from(one), Buffer.from(other)),
        );
        const isBefore = (one: string, other: string): boolean =>
          Buffer.compare(Buffer.from(one), Buffer.from(other)) < 0;
        await fc.assert(
          fc.asyncProperty(range, fc.integer({ min: 1, max: 9 }), async (asked, limit) => {
            const { prefix = '', from = '', before, delimiter, isReverse } = asked;
            const meant = inOrder.filter(
              (key) =>
                key.startsWith(prefix) &&
                !isBefore(key, from) &&
                (before === undefined || isBefore(key, before)),
            );
            const expected = [
              ...new Set(
                (isReverse ? meant.reverse() : meant).map((key) => foldedKey(key, prefix, delimiter) ?? key),
              ),
            ];
            expect(
              (await store.scan('countKeys', { bounds: boundsOf(asked), nowMs: undefined })).count,
            ).to.equal(meant.length);
            const found: string[] = [];
            for (let page: KeyPage | undefined; page?.isLast !== true;) {
              const after = found.at(-1);
              page = await store.scan('keyPage', {
                ...PAGE,
                bounds: boundsOf({ ...asked, ...(after !== undefined && { after }) }),
                isReverse,
                limit,
                prefix,
                delimiter,
              });
              found.push(...page.entries.map(({ key }) => key));
              expect(found.length).to.be.at.most(expected.length);
            }
            expect(found).to.deep.equal(expected);
          }),
          { numRuns: 100 },
        );
      });
    });

    it('can be closed twice, and refuses calls afterwards', async () => {
      await Promise.all([store.close(), store.close()]);
      await store.close();
      const error = await store.apply([log.beginEpoch(1)]).then(
        () => undefined,
        (reason: unknown) => reason,
      );
      expect(isShiplogError(error, 'store-failed')).to.equal(true);
    });
  });
}

export function range(count: number): number[] {
  return Array.from({ length: count }, (_, index) => index);
}

export async function rejection(promise: Promise<unknown>): Promise<string> {
  try {
    await promise;
  } catch (error) {
    return (error as Error).message;
  }
  return 'it did not reject';
}

/** A whole pass through the table. */
export async function checked(store: Store): Promise<RowsCheck> {
  for (;;) {
    const check = await store.checkRows();
    if (check !== undefined) return check;
  }
}
