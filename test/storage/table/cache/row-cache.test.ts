import { expect } from 'chai';
import * as fc from 'fast-check';
import { MIB } from '../../../../lib/base/limits.ts';
import type { DataOperation } from '../../../../lib/protocol/operation.ts';
import { OperationCursor, encodeOperations } from '../../../../lib/protocol/operation-codec.ts';
import type { StoredRow } from '../../../../lib/protocol/row.ts';
import { type Value, copyValue, isSameValue } from '../../../../lib/protocol/value.ts';
import { hashOfKey } from '../../../../lib/storage/table/key-hash.ts';
import { RowCache } from '../../../../lib/storage/table/cache/row-cache.ts';
import { BINARY, binaryValue } from '../../../support/binary-values.ts';

const row = (value: Value, lsn = 1, expiresAtMs: number | null = null): StoredRow => ({
  value,
  lsn,
  expiresAtMs,
});

/** The cache, asked in texts. */
class TextCache {
  readonly cache: RowCache;

  constructor(bytesMax: number) {
    this.cache = new RowCache(bytesMax, () => 0);
  }

  /** Offers the row twice if need be, so that a full cache takes it too. */
  keep(key: string, row?: StoredRow): void {
    this.offer(key, row);
    if (this.get(key) === undefined) this.offer(key, row);
  }

  offer(key: string, row?: StoredRow): void {
    this.drop(key);
    const bytes = Buffer.from(key);
    this.cache.keep(bytes, 0, bytes.length, hashOfKey(bytes, 0, bytes.length), row);
  }

  get(key: string): StoredRow | null | undefined {
    const bytes = Buffer.from(key);
    return this.cache.get(bytes, 0, bytes.length, hashOfKey(bytes, 0, bytes.length));
  }

  /** As of a request. */
  find(key: string): StoredRow | undefined {
    const source = Buffer.from(`GET /get/${key} HTTP/1.1`);
    const found = this.cache.find(source, 9, source.length - 9);
    if (found === undefined) return undefined;
    const { bytes, valueStart, valueEnd, isBinary, lsn, expiresAtMs } = found;
    return { value: copyValue(bytes, valueStart, valueEnd, isBinary), lsn, expiresAtMs };
  }

  update(key: string, { value, lsn, expiresAtMs }: StoredRow): void {
    this.#note({ kind: 'put', key, value, ...(expiresAtMs !== null && { expiresAtMs }) }, lsn);
  }

  drop(key: string): void {
    this.#note({ kind: 'delete', key }, 1);
  }

  #note(operation: DataOperation, lsn: number): void {
    const bytes = Buffer.concat([Buffer.from('before'), encodeOperations([operation])]);
    const cursor = new OperationCursor(bytes, 6);
    cursor.next();
    this.cache.update(bytes, cursor, hashOfKey(bytes, cursor.keyStart, cursor.valueStart), lsn);
  }
}

describe('RowCache', () => {
  it('lets first misses replace the rows that got in without a read, and only so many', () => {
    const cache = new TextCache(100_000);
    const value = row('v'.repeat(100));
    let writtenCount = 0;
    for (; cache.cache.hasRoom; writtenCount += 1) cache.update(`w${1000 + writtenCount}`, value);
    let admittedCount = 0;
    for (let index = 0; index < 3 * writtenCount; index += 1) {
      cache.offer(`r${10_000 + index}`, value);
      if (cache.get(`r${10_000 + index}`) !== undefined) admittedCount += 1;
    }
    expect(admittedCount).to.be.within(0.9 * writtenCount, 1.1 * writtenCount);
  });

  it('knows that there is no row, until one is written', () => {
    const cache = new TextCache(10_000);
    cache.keep('a');
    cache.keep('b');
    expect(cache.get('a')).to.equal(null);
    cache.update('a', row('', 7));
    cache.update('b', row('1', 8));
    expect([cache.get('a'), cache.get('b')]).to.deep.equal([row('', 7), row('1', 8)]);
  });

  it('tells binary values from texts of the same size, and changes no value that it has returned', () => {
    const cache = new TextCache(20_000_000);
    for (const binary of [BINARY, Buffer.alloc(2 ** 20 - 32, 0xff)]) {
      const text = 'x'.repeat(binary.length);
      cache.keep('a', row(binary));
      const returned = [cache.get('a')];
      for (const value of [text, binary, text]) {
        cache.update('a', row(value));
        returned.push(cache.get('a'));
      }
      const expected = [binary, text, binary, text];
      expect(returned.every((each, index) => isSameValue(each?.value, expected[index]))).to.equal(true);
    }
  });

  it('has what was kept, until it is dropped', () => {
    const cache = new TextCache(10_000);
    cache.keep('a', row('1'));
    expect(cache.get('a')).to.deep.equal(row('1'));
    cache.drop('a');
    expect(cache.get('a')).to.equal(undefined);
  });

  it('finds a row by the bytes of its key, with all of its LSN, its deadline and its value', () => {
    const cache = new TextCache(10_000);
    const kept = row('žluťoučký 🐎', Number.MAX_SAFE_INTEGER - 2, Number.MAX_SAFE_INTEGER);
    cache.keep('key', kept);
    expect(cache.find('key')).to.deep.equal(kept);
    expect(cache.get('key')).to.deep.equal(kept);
    expect(cache.find('kez')).to.equal(undefined);
  });

  it('has of every key the row that was kept last, or none', () => {
    const key = fc.constantFrom(
      'a',
      'b',
      'c',
      'ab',
      'ba',
      'abc',
      'acb',
      'a/b',
      'k'.repeat(200),
      'k'.repeat(1_000),
      'café',
      '🐎',
    );
    const step = fc.record({
      key,
      does: fc.constantFrom('keep', 'keep', 'keep', 'update', 'update', 'drop', 'get', 'find'),
      value: fc.oneof(
        fc.string({ unit: 'grapheme', maxLength: 40 }),
        fc.constant('x'.repeat(900)),
        binaryValue,
      ),
      lsn: fc.integer({ min: 1, max: Number.MAX_SAFE_INTEGER }),
      expiresAtMs: fc.option(fc.maxSafeNat()),
    });
    let hits = 0;
    let bytesFound = 0;
    fc.assert(
      fc.property(
        fc.constantFrom(1_024, 3_000, 20_000),
        fc.array(step, { minLength: 50, maxLength: 300, size: 'max' }),
        (bytesMax, steps) => {
          const cache = new TextCache(bytesMax);
          const truth = new Map<string, StoredRow>();
          for (const { key, does, value, lsn, expiresAtMs } of steps) {
            if (does === 'keep') {
              cache.keep(key, { value, lsn, expiresAtMs });
              truth.set(key, { value, lsn, expiresAtMs });
            } else if (does === 'update') {
              cache.update(key, { value, lsn, expiresAtMs });
              truth.set(key, { value, lsn, expiresAtMs });
            } else if (does === 'drop') {
              cache.drop(key);
              truth.delete(key);
            } else {
              const found = does === 'get' ? cache.get(key) : cache.find(key);
              if (found === undefined) continue;
              hits += 1;
              if (does === 'find') bytesFound += 1;
              expect(found).to.deep.equal(truth.get(key));
            }
          }
        },
      ),
      { numRuns: 300 },
    );
    expect(hits).to.be.greaterThan(1_000);
    expect(bytesFound).to.be.greaterThan(500);
  });

  it('finds the same after keys were fetched ahead, whether it has them or not, and counts no read for that', () => {
    for (const bytesMax of [0, 2_048, 100_000]) {
      const cache = new RowCache(bytesMax, () => 0);
      const keys = Buffer.from('abcdefghijklmnopqrstuvwxyz');
      const ends = Uint32Array.from({ length: keys.length + 1 }, (_, index) => index);
      for (let index = 0; index < keys.length; index += 2) {
        cache.keep(keys, index, index + 1, hashOfKey(keys, index, index + 1), row('v'.repeat(index)));
      }
      cache.prefetch(keys, ends, keys.length);
      expect(cache.readCount).to.equal(0);
      expect(cache.get(keys, 24, 25, hashOfKey(keys, 24, 25))).to.deep.equal(
        bytesMax === 0 ? undefined : row('v'.repeat(24)),
      );
    }
  });

  it('loses no row while it has room, and takes little more than they need, as their sizes change', () => {
    const cache = new TextCache(1_024 * MIB);
    const keys = Array.from({ length: 20_000 }, (_, index) => `key${index}`);
    const valueOf = (index: number, round: number): string =>
      'v'.repeat(1_000 + ((index + 10 * round) % 100));
    for (const [index, key] of keys.entries()) cache.update(key, row(valueOf(index, 0)));
    for (let round = 1; round <= 10; round += 1) {
      for (let index = 0; index < keys.length; index += 2) {
        cache.update(keys[index]!, row(valueOf(index, round)));
      }
    }
    expect(keys.filter((key, index) => cache.get(key)?.value !== valueOf(index, 0))).to.deep.equal([]);
    expect(cache.cache.lossCount).to.equal(0);
    expect(cache.cache.sizeBytes).to.be.within(20 * MIB, 48 * MIB);
  });

  it('gives its memory back as rows are deleted', () => {
    const cache = new TextCache(1_024 * MIB);
    const keys = Array.from({ length: 2_000 }, (_, index) => `key${index}`);
    const slabsOf = (some: readonly string[]): Set<ArrayBufferLike> =>
      new Set(some.map((key) => cache.cache.find(Buffer.from(key), 0, key.length)!.bytes.buffer));
    const writeAll = (): void => keys.forEach((key) => cache.update(key, row('v'.repeat(100_000))));
    writeAll();
    const slabs = slabsOf(keys);
    for (const key of keys.filter((_, index) => index % 20 !== 0)) cache.drop(key);
    expect(cache.cache.sizeBytes).to.be.below(36 * MIB);
    expect(keys.filter((key) => cache.get(key) !== undefined)).to.have.length(100);
    // It would use again any slab that it still holds.
    writeAll();
    expect(slabsOf(keys).intersection(slabs).size).to.be.at.most(slabs.size / 2);
  });

  it('does not grow with reads of missing keys, and keeps one that is read again', () => {
    const cache = new TextCache(1_024 * MIB);
    cache.keep('hot');
    for (let index = 0; index < 50_000; index += 1) {
      cache.offer(String(index).padEnd(1_000));
      if (index % 1_000 === 0) expect(cache.get('hot')).to.equal(null);
    }
    expect(cache.cache.sizeBytes).to.be.below(26 * MIB);
    expect(cache.cache.lossCount).to.equal(0);
  });

  it('tells keys with one hash apart, and takes only so many', () => {
    const cache = new RowCache(MIB, () => 0);
    const keys = Array.from({ length: 400 }, (_, index) => Buffer.from(String(index)));
    for (const key of keys) cache.keep(key, 0, key.length, 7, row(String(key)));
    const found = keys.map((key) => cache.get(key, 0, key.length, 7)?.value);
    expect(found).to.deep.equal(keys.map((key, index) => (index <= 256 ? String(key) : undefined)));
  });

  it('comes to hold the keys that are read most, within its limit', () => {
    const cache = new TextCache(200_000);
    const keys = Array.from({ length: 10_000 }, (_, index) => `k${index}`);
    for (const key of keys) cache.update(key, row('x'.repeat(50)));
    const hotKeys = keys.slice(-800);
    for (let round = 0; round < 20; round += 1) {
      for (const key of [...hotKeys, ...keys.slice(400 * round, 400 * (round + 1))]) {
        if (cache.get(key) === undefined) cache.keep(key, row('x'.repeat(50)));
      }
      expect(cache.cache.sizeBytes).to.be.below(200_000);
    }
    expect(hotKeys.filter((key) => cache.get(key) === undefined)).to.deep.equal([]);
  });

  it('holds about as much as it may, and keeps what is read', () => {
    const cache = new TextCache(20_000);
    cache.keep('hot', row('1'));
    let held = 0;
    for (let index = 0; index < 1_000; index += 1) {
      cache.keep(`k${index}`, row('x'.repeat(50)));
      expect(cache.get('hot'), `after ${index} others`).to.deep.equal(row('1'));
    }
    for (let index = 0; index < 1_000; index += 1) if (cache.get(`k${index}`) !== undefined) held += 1;
    // A row takes 80 bytes, and its slot in the index at least 13.
    expect(held).to.be.within(100, 20_000 / 93);
  });

  it('loses no row to a scan once it is full, but takes a key that misses twice', () => {
    const cache = new TextCache(20_000);
    const keys = Array.from({ length: 1_000 }, (_, index) => `k${index}`);
    for (const key of keys) cache.keep(key, row('x'.repeat(50)));
    const held = keys.filter((key) => cache.get(key) !== undefined);
    for (let index = 0; index < 10_000; index += 1) cache.offer(`scanned${index}`, row('x'.repeat(50)));
    expect(held.filter((key) => cache.get(key) !== undefined))
      .to.deep.equal(held)
      .and.have.length.above(100);
    cache.offer('hot', row('1'));
    expect(cache.get('hot')).to.equal(undefined);
    cache.offer('hot', row('1'));
    expect(cache.get('hot')).to.deep.equal(row('1'));
  });

  it('keeps no row that would take a sixteenth of it, and none at all without room', () => {
    const cache = new TextCache(2_000);
    cache.keep('large', row('x'.repeat(500)));
    expect(cache.get('large')).to.equal(undefined);
    const none = new TextCache(0);
    none.keep('a', row(''));
    none.drop('a');
    expect(none.get('a')).to.equal(undefined);
    expect(none.find('a')).to.equal(undefined);
  });

  it('updates cached rows of any size, and adds no others once it is full', () => {
    const cache = new TextCache(10_000);
    for (let index = 0; index < 1_000; index += 1) cache.update(`k${index}`, row(''));
    cache.update('a', row('1'));
    expect(cache.get('a')).to.equal(undefined);
    cache.keep('a', row('1'));
    for (const updated of [row('2', 2), row('longer', 3), row('', 2 ** 40)]) {
      cache.update('a', updated);
      expect(cache.get('a')).to.deep.equal(updated);
    }
  });

  it('forgets the old row where the new one is too large', () => {
    const cache = new TextCache(2_000);
    cache.keep('a', row('small'));
    cache.keep('a', row('x'.repeat(1_000)));
    expect(cache.get('a')).to.equal(undefined);
  });
});
