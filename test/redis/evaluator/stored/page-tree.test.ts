import { expect } from 'chai';
import * as fc from 'fast-check';
import type { Argv } from '../../../../lib/redis/evaluator/resp/argv.ts';
import type { Reply } from '../../../../lib/redis/evaluator/resp/reply.ts';
import { evaluate } from '../../../../lib/redis/evaluator/run/evaluate.ts';
import { PagedStore } from './paged-store.ts';

const LEAF_BYTES = 16 * 1024;

function names(count: number, from = 0): string[] {
  return Array.from({ length: count }, (_, index) => `member:${from + index}`);
}

describe('a collection in pages', () => {
  const name = fc.nat(300).map((index) => `m${index}`);
  const score = fc.oneof(fc.nat(100).map(String), fc.constantFrom('-inf', '+inf', '0.5'));
  const scored = fc.array(fc.tuple(score, name), { minLength: 1, maxLength: 150, size: 'max' });
  const command: fc.Arbitrary<Argv> = fc.oneof(
    scored.map((pairs) => ['zadd', 'k', ...pairs.flat()]),
    fc.tuple(score, name).map((pair) => ['zadd', 'k', ...pair]),
    fc.array(name, { minLength: 1, maxLength: 300, size: 'max' }).map((some) => ['zrem', 'k', ...some]),
    fc
      .tuple(fc.constantFrom('zrem', 'zscore', 'zrank', 'zrevrank'), name)
      .map(([verb, one]) => [verb, 'k', one]),
    fc
      .tuple(fc.constantFrom('zremrangebyscore', 'zrangebyscore', 'zcount'), score, score)
      .map(([verb, ...bounds]) => [verb, 'k', ...bounds]),
    fc.constant(['zcard', 'k']),
  );

  it('gives the replies of one value, and has exactly the pages that its root reaches', () => {
    const transactions = fc.array(fc.array(command, { minLength: 1, maxLength: 3 }), {
      maxLength: 15,
      size: 'max',
    });
    const property = fc.property(fc.constantFrom(1, 40, 200), transactions, (leafBytes, steps) => {
      const paged = new PagedStore(leafBytes);
      const whole = new PagedStore(leafBytes, false);
      for (const commands of [...steps, [['zrange', 'k', '0', '-1', 'withscores']]]) {
        expect(paged.run(...commands)).to.deep.equal(whole.run(...commands));
        expect(paged.reachedIds().sort()).to.deep.equal([...paged.pages.keys()].sort());
      }
    });
    fc.assert(property, { numRuns: 40, includeErrorInReport: true });
  });

  it('stays one value up to 32 KiB, or with up to 16 members', () => {
    const heightAfter = (...argv: string[]): number => {
      const store = new PagedStore(LEAF_BYTES);
      store.run(['sadd', 'k', ...argv]);
      return store.height;
    };
    const long = (count: number): string[] => names(count).map((each) => each.padEnd(50_000, '.'));
    expect([heightAfter(...names(2_000)), heightAfter(...names(2_500))]).to.deep.equal([0, 1]);
    expect([heightAfter(...long(16)), heightAfter(...long(17))]).to.deep.equal([0, 1]);
  });

  it('reads and writes only a few pages for one member, or for the lowest scores', () => {
    const store = new PagedStore(LEAF_BYTES);
    store.run([
      'zadd',
      'k',
      ...names(30_000).flatMap((each, index) => [String(index), each.padEnd(60, '.')]),
    ]);
    expect(store.height).to.equal(2);
    for (const argv of [
      'zscore k absent',
      'zadd k 1e6 new',
      'zrem k new',
      'zremrangebyscore k -inf 0',
      'zcard k',
    ]) {
      store.run(argv.split(' '));
      expect(Math.max(store.cost.readBytes, store.cost.writtenBytes), argv).to.be.below(25_000);
    }
  });

  it('merges its pages as it shrinks, and ends as one value', () => {
    const store = new PagedStore(400);
    store.run(['sadd', 'k', ...names(600)]);
    for (const each of names(540)) store.run(['srem', 'k', each]);
    expect(store.pages.size).to.be.below(16);
    for (const each of names(57, 540)) store.run(['srem', 'k', each]);
    expect([store.height, store.pages.size]).to.deep.equal([0, 0]);
    expect((store.run(['smembers', 'k'])[0] as { set: Reply[] }).set).to.have.members(names(3, 597));
  });

  it('keeps members with one checksum in one leaf', () => {
    const store = new PagedStore(1);
    store.run(['sadd', 'k', 'plumless', 'buckeroo', 'other']);
    expect(store.run(['smismember', 'k', 'plumless', 'buckeroo'])).to.deep.equal([[1, 1]]);
  });

  it('is scanned in parts that miss no member while others are removed', () => {
    const store = new PagedStore(2_000);
    store.run(['sadd', 'k', ...names(3_500)]);
    const seen: string[] = [];
    let cursor = '0';
    do {
      const [next, page] = store.run(['sscan', 'k', cursor])[0] as [string, string[]];
      expect(store.cost.readBytes).to.be.below(25_000);
      store.run(['srem', 'k', ...page.slice(0, 700)]);
      seen.push(...page);
      cursor = next;
    } while (cursor !== '0');
    expect(seen.sort()).to.deep.equal(names(3_500).sort());
  });

  it('is not read whole for its intersection with a smaller set', () => {
    const [large, small] = [new PagedStore(2_000), new PagedStore(2_000)];
    large.run(['sadd', 'k', ...names(2_000)]);
    small.run(['sadd', 'k', 'member:7']);
    const items = new Map(
      Object.entries({ large, small }).map(([key, { value }]) => [key, { value: value!, position: '1' }]),
    );
    const { missingPages } = evaluate([{ commands: [['sinter', 'large', 'small']] }], { items, nowMs: 0 });
    expect(missingPages.get('large')?.size).to.equal(1);
  });

  it('gives each member to one SPOP between other changes of the same transaction', () => {
    const store = new PagedStore(200);
    store.run(['sadd', 'k', ...names(50)]);
    const turns = names(50, 50).flatMap((each) => [
      ['spop', 'k'],
      ['sadd', 'k', each, 'other'],
      ['srem', 'k', 'other'],
    ]);
    const replies = store.run(...turns, ...names(50).map(() => ['spop', 'k']));
    expect(replies.filter((reply) => typeof reply === 'string')).to.have.members(names(100));
  });

  it('gives each member to one SPOP, without reading the others', () => {
    const store = new PagedStore(200);
    store.run(['sadd', 'k', ...names(400)]);
    const popped = store.run(['spop', 'k']);
    expect(store.cost.readBytes).to.be.below(3_000);
    while (store.value !== undefined) {
      popped.push(...(store.run(['spop', 'k', '57'])[0] as { set: Reply[] }).set);
    }
    expect(popped).to.have.members(names(400));
  });
});
