import { expect } from 'chai';
import * as fc from 'fast-check';
import type { Argv } from '../../../../lib/redis/evaluator/resp/argv.ts';
import { countMembers } from '../../../../lib/protocol/collection-mark.ts';
import { PagedStore } from './paged-store.ts';

const LEAF_BYTES = 16 * 1024;

function jobs(count: number): string[] {
  return Array.from({ length: count }, (_, index) => `job:${index}:`.padEnd(200, '.'));
}

/** Runs the transactions on a store with tiny pages and on one without, and compares the replies. */
function expectLikeOneValue(command: fc.Arbitrary<Argv>, length: Argv, wholeRead: Argv): void {
  const transactions = fc.array(fc.array(command, { minLength: 1, maxLength: 3 }), {
    maxLength: 40,
    size: 'max',
  });
  const property = fc.property(fc.constantFrom(1, 160, 800), transactions, (leafBytes, steps) => {
    const paged = new PagedStore(leafBytes);
    const whole = new PagedStore(leafBytes, false);
    for (const commands of [...steps, [wholeRead]]) {
      expect(paged.run(...commands)).to.deep.equal(whole.run(...commands));
      const ids = paged.reachedIds();
      expect(new Set(ids).size, 'no page is named twice').to.equal(ids.length);
      expect(ids.filter((id) => !paged.pages.has(id))).to.deep.equal([]);
      expect([countMembers(paged.value ?? '')]).to.deep.equal(whole.run(length));
      JSON.parse(paged.value ?? 'null');
    }
  });
  fc.assert(property, { numRuns: 30, includeErrorInReport: true });
}

function expectCheap(store: PagedStore, commands: readonly string[], bytesMax: number): void {
  for (const argv of commands) {
    expect(store.run(argv.split(' '))[0] ?? {}, argv).not.to.have.property('error');
    expect(Math.max(store.cost.readBytes, store.cost.writtenBytes), argv).to.be.below(bytesMax);
  }
}

describe('a list in pages', () => {
  const element = fc.constantFrom('a', 'a', 'a', 'b', 'c,\n]', '\xff', 'long'.repeat(30));
  const index = fc.integer({ min: -150, max: 150 }).map(String);
  const end = fc.constantFrom('left', 'right');
  const command: fc.Arbitrary<Argv> = fc.oneof(
    {
      weight: 3,
      arbitrary: fc
        .tuple(
          fc.constantFrom('lpush', 'rpush'),
          fc.array(element, { minLength: 1, maxLength: 80, size: 'max' }),
        )
        .map(([verb, some]) => [verb, 'k', ...some]),
    },
    fc.tuple(fc.constantFrom('lpop', 'rpop'), fc.nat(60)).map(([verb, count]) => [verb, 'k', String(count)]),
    fc.tuple(end, end).map((ends) => ['lmove', 'k', 'k', ...ends]),
    fc
      .tuple(fc.constantFrom('lrange', 'ltrim'), index, index)
      .map(([verb, ...range]) => [verb, 'k', ...range]),
    fc.tuple(fc.constantFrom('lset', 'lrem'), index, element).map(([verb, ...rest]) => [verb, 'k', ...rest]),
    fc.tuple(fc.constantFrom('before', 'after'), element, element).map((rest) => ['linsert', 'k', ...rest]),
    fc.tuple(element, index).map(([one, rank]) => ['lpos', 'k', one, 'rank', rank, 'count', '3']),
  );

  it('gives the replies of one value, also with many equal elements (slow)', () => {
    expectLikeOneValue(command, ['llen', 'k'], ['lrange', 'k', '0', '-1']);
  });

  it('leaves no page behind as jobs pass through it', () => {
    const store = new PagedStore(800);
    const taken = [];
    for (const job of jobs(300)) store.run(['lpush', 'k', job.slice(0, 30)]);
    expect(store.height).to.be.above(2);
    while (store.value !== undefined) {
      expect(store.reachedIds().sort()).to.deep.equal([...store.pages.keys()].sort());
      taken.push(...store.run(['rpop', 'k']));
    }
    expect(taken).to.deep.equal(jobs(300).map((job) => job.slice(0, 30)));
  });

  it('reads and writes only an end for work at that end', () => {
    const store = new PagedStore(LEAF_BYTES);
    store.run(['rpush', 'k', ...jobs(30_000)]);
    const atEnds = ['lpop k', 'rpop k', 'rpoplpush k k', 'lindex k -1', 'lrange k 0 9', 'llen k'];
    expectCheap(store, [...atEnds, 'lpush k new', 'lrem k 1 new', 'ltrim k 0 -2'], 25_000);
    expectCheap(store, ['ltrim k 20000 -1'], 50_000);
    const writtenBytes = jobs(100).map((job) => {
      store.run(['lpush', 'k', job], ['rpop', 'k']);
      return store.cost.writtenBytes;
    });
    expect(writtenBytes.reduce((sum, bytes) => sum + bytes) / 100).to.be.below(6_000);
  });

  it('reports a damaged value, and changes nothing', () => {
    const store = new PagedStore(LEAF_BYTES);
    store.run(['rpush', 'k', 'a', 'b']);
    for (const damaged of [store.value!.replace('"a"', 'a'), store.value!.replace(']}', '')]) {
      store.value = damaged;
      expect(store.run(['lpop', 'k'])[0])
        .to.have.property('error')
        .that.includes('is damaged');
      expect(store.value).to.equal(damaged);
    }
  });
});

describe('a stream in pages', () => {
  const id = fc.nat(400).map((sequence) => `0-${sequence}`);
  const command: fc.Arbitrary<Argv> = fc.oneof(
    { weight: 12, arbitrary: fc.nat(60).map((length) => ['xadd', 'k', '*', 'f', 'v'.repeat(length)]) },
    fc.array(id, { minLength: 1 }).map((ids) => ['xdel', 'k', ...ids]),
    fc.nat(60).map((length) => ['xtrim', 'k', 'maxlen', String(length)]),
    fc.nat(30).map((sequence) => ['xtrim', 'k', 'minid', `0-${sequence}`]),
    fc.nat(60).map((sequence) => ['xrange', 'k', `(0-${sequence}`, '+', 'count', '7']),
    fc.nat(60).map((sequence) => ['xrevrange', 'k', `0-${sequence}`, '-', 'count', '7']),
    fc.nat(60).map((sequence) => ['xread', 'streams', 'k', `0-${sequence}`]),
  );

  it('gives the replies of one value', () => {
    expectLikeOneValue(command, ['xlen', 'k'], ['xrange', 'k', '-', '+']);
  });

  it('keeps its last id when it is empty', () => {
    const store = new PagedStore(LEAF_BYTES);
    store.run(['xadd', 'k', '7-7', 'f', 'v'], ['xtrim', 'k', 'maxlen', '0']);
    expect(store.run(['xlen', 'k'], ['xadd', 'k', '*', 'f', 'v'])).to.deep.equal([0, '7-8']);
  });

  it('reads only an end for the newest entries, and for a trim', () => {
    const store = new PagedStore(LEAF_BYTES);
    store.run(...jobs(5_000).map((job) => ['xadd', 'k', '*', 'job', job]));
    const commands = ['xread streams k 0-4990', 'xrevrange k + - count 1', 'xrange k - + count 1'];
    expectCheap(store, [...commands, 'xtrim k minid 0-5', 'xadd k maxlen ~ 4000 * f v'], 25_000);
    expect(store.run(['xlen', 'k'])[0]).to.be.within(4_000, 4_100);
  });
});

describe('the ends of a sorted set', () => {
  it('are read without the other pages', () => {
    const store = new PagedStore(LEAF_BYTES);
    store.run(['zadd', 'k', ...jobs(10_000).flatMap((job, index) => [String(index), job])]);
    const reads = [
      'zrange k 0 0',
      'zrange k -1 -1',
      'zrevrange k 0 0',
      'zrangebyscore k -inf +inf limit 0 1',
    ];
    expectCheap(store, [...reads, 'zpopmin k', 'zpopmax k', 'zremrangebyrank k 0 0'], 25_000);
  });

  it('are those of all members in order, also after changes in the same transaction', () => {
    const score = fc.oneof(fc.nat(40), fc.constantFrom(-Infinity, Infinity));
    const members = fc.dictionary(fc.nat(200).map(String), score, { minKeys: 1, size: 'large' });
    const query = fc.record({
      min: score,
      max: score,
      isOpen: fc.boolean(),
      offset: fc.nat(3),
      count: fc.nat(9),
    });
    const text = (number: number): string => String(number).replace('Infinity', 'inf');
    const add = (some: Record<string, number>): Argv =>
      ['zadd', 'k'].concat(Object.entries(some).flatMap(([name, each]) => [text(each), name]));
    const property = fc.property(
      members,
      members,
      query,
      (stored, more, { min, max, isOpen, offset, count }) => {
        const store = new PagedStore(40);
        store.run(add(stored));
        const changed = Object.fromEntries(Object.entries(more).slice(0, 2));
        const all = Object.entries({ ...stored, ...changed }).sort(
          ([name, one], [otherName, other]) => one - other || (name < otherName ? -1 : 1),
        );
        const within = all.filter(([, each]) =>
          isOpen ? each > min && each < max : each >= min && each <= max,
        );
        const part = (some: typeof all): string[] => some.slice(offset, offset + count).map(([name]) => name);
        const bounds = [min, max].map((bound) => (isOpen ? '(' : '') + text(bound));
        const limit = ['limit', String(offset), String(count)];
        const replies = store.run(
          add(changed),
          ['zrangebyscore', 'k', ...bounds, ...limit],
          ['zrevrangebyscore', 'k', ...bounds.toReversed(), ...limit],
          ['zrange', 'k', String(-1 - count), '-1'],
          ['zrevrange', 'k', String(-1 - count), '-1'],
        );
        const names = all.map(([name]) => name);
        expect(replies.slice(1)).to.deep.equal([
          part(within),
          part(within.toReversed()),
          names.slice(-1 - count),
          names.toReversed().slice(-1 - count),
        ]);
      },
    );
    fc.assert(property, { numRuns: 150, includeErrorInReport: true });
  });
});
