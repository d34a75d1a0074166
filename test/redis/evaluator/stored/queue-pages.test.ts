import { expect } from 'chai';
import * as fc from 'fast-check';
import type { Argv } from '../../../../lib/redis/evaluator/resp/argv.ts';
import { PagedStore } from './paged-store.ts';

const LEAF_BYTES = 16 * 1024;

function jobs(count: number, length: number, from = 0): string[] {
  return Array.from({ length: count }, (_, index) => `${from + index}:`.padEnd(length, '.'));
}

function zadd(members: readonly string[], key = 'k'): Argv {
  return ['zadd', key, ...members.flatMap((member) => [String(parseInt(member)), member])];
}

/** Runs each command by itself, and returns the bytes that one writes on average. */
function meanWrittenBytes(store: PagedStore, commands: readonly Argv[]): number {
  let bytes = 0;
  for (const argv of commands) {
    store.run(argv);
    bytes += store.cost.writtenBytes;
  }
  return bytes / commands.length;
}

/** Returns a store whose collection has the large pages of an import, or of an earlier release. */
function withLargePages(argv: Argv): PagedStore {
  const store = new PagedStore(LEAF_BYTES);
  store.run(argv, ['pexpire', 'k', '1000']);
  return store;
}

describe('the pages of a queue', () => {
  it('keep a change of a short sorted set small', () => {
    for (const count of [1_000, 8_000]) {
      const store = new PagedStore(LEAF_BYTES);
      store.key = 'bull:mail:completed';
      for (let from = 0; from < count; from += 500) store.run(zadd(jobs(500, 10, from), store.key));
      const adds = jobs(50, 10, count).map((job) => zadd([job], store.key));
      expect(meanWrittenBytes(store, adds), `${count} members`).to.be.below(3_500);
    }
  });

  it('begin only beyond 32 KiB in a sorted set that no job library names', () => {
    const store = new PagedStore(LEAF_BYTES);
    store.run(zadd(jobs(290, 100)));
    expect(store.height).to.equal(0);
    store.run(zadd(jobs(20, 100, 290)));
    expect(meanWrittenBytes(store, [zadd(jobs(1, 100, 310))])).to.be.below(3_500);
  });

  it('become one value again when such a set is small, and gets a member', () => {
    for (const count of [60, 250]) {
      const store = new PagedStore(LEAF_BYTES);
      store.key = 'bull:mail:delayed';
      store.run(zadd(jobs(count, 100), store.key));
      expect(store.height).to.be.above(0);
      store.key = 'k';
      store.run(zadd(jobs(1, 100, count)));
      expect([store.height, store.pages.size]).to.deep.equal([0, 0]);
      expect(store.run(['zrange', 'k', '0', '-1'])).to.deep.equal([jobs(count + 1, 100)]);
    }
  });

  it('keep a push and a pop of a short list small', () => {
    for (const count of [30, 500]) {
      const store = new PagedStore(LEAF_BYTES);
      store.run(['lpush', 'k', ...jobs(count, 200)]);
      const turns = jobs(100, 200).flatMap((job) => [
        ['lpush', 'k', job],
        ['rpop', 'k'],
      ]);
      expect(meanWrittenBytes(store, turns), `${count} jobs`).to.be.below(2_500);
    }
  });

  it('keep an entry of a stream small, which begins its pages only beyond 8 KiB', () => {
    const store = new PagedStore(LEAF_BYTES);
    const adds = jobs(300, 60).map((job) => ['xadd', 'k', '*', 'job', job]);
    meanWrittenBytes(store, adds.slice(0, 100));
    expect(store.height).to.equal(0);
    expect(meanWrittenBytes(store, adds)).to.be.below(1_800);
  });

  it('grow with the queue, so that a long one has about as many as any other collection', () => {
    const store = new PagedStore(LEAF_BYTES);
    for (let from = 0; from < 6_000; from += 300) store.run(zadd(jobs(300, 500, from)));
    expect(store.pages.size).to.be.below(1.6 * withLargePages(zadd(jobs(6_000, 500))).pages.size);
  });

  it('are not for a hash, a set, a small sorted set, or a key with a deadline', () => {
    const members = jobs(70, 100);
    const heightAfter = (argv: Argv): number => {
      const store = new PagedStore(LEAF_BYTES);
      store.run(argv);
      return store.height;
    };
    const [push, sadd, hset] = ['rpush', 'sadd', 'hset'].map((verb) => [verb, 'k', ...members]);
    expect([push!, zadd(members), sadd!, hset!].map(heightAfter)).to.deep.equal([1, 0, 0, 0]);
    expect([push!, zadd(members)].map((argv) => withLargePages(argv).height)).to.deep.equal([0, 0]);
  });

  it('are not split by a removal, which a full disk would then refuse', () => {
    for (const count of [200, 1_000]) {
      const store = withLargePages(zadd(jobs(count, 100)));
      const bytesBefore = store.storedBytes;
      store.run(['zpopmin', 'k']);
      expect(store.storedBytes).to.be.below(bytesBefore);
    }
  });

  const changes: Record<string, readonly [command: fc.Arbitrary<Argv>, wholeRead: Argv]> = {
    'sorted set': [
      fc.oneof(
        fc.tuple(fc.nat(200), fc.nat(900)).map(([count, from]) => zadd(jobs(count + 1, 150, from))),
        fc
          .tuple(fc.nat(200), fc.nat(900))
          .map(([count, from]) => ['zrem', 'k', ...jobs(count + 1, 150, from)]),
        fc.nat(40).map((count) => ['zpopmin', 'k', String(count)]),
      ),
      ['zrange', 'k', '0', '-1', 'withscores'],
    ],
    list: [
      fc.oneof(
        fc
          .tuple(fc.constantFrom('lpush', 'rpush'), fc.nat(60), fc.nat(1_500))
          .map(([verb, count, length]) => [verb, 'k', ...jobs(count + 1, length)]),
        fc
          .tuple(fc.constantFrom('lpop', 'rpop'), fc.nat(30))
          .map(([verb, count]) => [verb, 'k', String(count)]),
        fc.nat(90).map((index) => ['lset', 'k', String(index), 'changed']),
      ),
      ['lrange', 'k', '0', '-1'],
    ],
  };
  for (const [type, [command, wholeRead]] of Object.entries(changes)) {
    it(`give the replies of one value in a ${type} whose pages have mixed sizes`, () => {
      const steps = fc.array(fc.tuple(command, fc.boolean()), { maxLength: 30, size: 'max' });
      const property = fc.property(steps, (some) => {
        const paged = new PagedStore(LEAF_BYTES);
        const whole = new PagedStore(LEAF_BYTES, false);
        for (const [argv, hasDeadline] of some) {
          paged.deadlineMs = hasDeadline ? 1_000 : undefined;
          expect(paged.run(argv)).to.deep.equal(whole.run(argv));
          expect([...paged.pages.keys()]).to.include.members(paged.reachedIds());
        }
        expect(paged.run(wholeRead)).to.deep.equal(whole.run(wholeRead));
      });
      fc.assert(property, { numRuns: 10, includeErrorInReport: true });
    });
  }
});
