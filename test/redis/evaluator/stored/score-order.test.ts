import { expect } from 'chai';
import * as fc from 'fast-check';
import type { Reply } from '../../../../lib/redis/evaluator/resp/reply.ts';
import type { Argv } from '../../../../lib/redis/evaluator/resp/argv.ts';
import type { Fetch } from '../../../../lib/redis/evaluator/run/script-messages.ts';
import { ScriptThread } from '../../../../lib/redis/evaluator/run/script-thread.ts';
import { ScoreCache } from '../../../../lib/redis/evaluator/stored/score-cache.ts';
import { effort } from '../../../support/effort.ts';
import { FakeClock } from '../../../support/fake-clock.ts';
import { PagedStore } from './paged-store.ts';

type Model = Map<string, number>;

/** A command, with what it does to a plain map. */
interface Step {
  readonly argv: Argv;
  readonly apply: (model: Model) => Reply;
}

const CACHE_BYTES = 10_000_000;

function cacheOf(bytes: number, nameBytes = bytes): ScoreCache {
  return new ScoreCache({ indexBytes: bytes, scoreBytes: bytes, nameBytes, lineBytes: nameBytes });
}

function ranked(model: Model): string[] {
  return [...model]
    .sort(([name, one], [otherName, other]) => one - other || (name < otherName ? -1 : 1))
    .map(([name]) => name);
}

function removeAll(model: Model, names: readonly string[]): number {
  return names.filter((name) => model.delete(name)).length;
}

function textOf(score: number): string {
  return String(score).replace('Infinity', 'inf');
}

function storeOfJobs(scoreOf: (index: number) => number): PagedStore {
  const store = new PagedStore(2_000);
  const pairs = Array.from({ length: 3_000 }, (_, index) => [String(scoreOf(index)), jobAt(index)]);
  store.run(['zadd', 'k', ...pairs.flat()]);
  return store;
}

function jobAt(index: number): string {
  return `job:${String(index).padStart(4, '0')}`.padEnd(100, '.');
}

describe('the order of a sorted set', () => {
  const name = fc.nat(150).map((index) => `m${index}`);
  const score = fc.oneof(
    { weight: 5, arbitrary: fc.integer({ min: -20, max: 20 }) },
    fc.constantFrom(-Infinity, Infinity, 0, 7, Number.MIN_VALUE, -Number.MAX_VALUE, 1 + Number.EPSILON),
  );
  const span = fc.tuple(score, fc.boolean(), score, fc.boolean()).map(([min, isMinOpen, max, isMaxOpen]) => ({
    bounds: [(isMinOpen ? '(' : '') + textOf(min), (isMaxOpen ? '(' : '') + textOf(max)],
    within: (model: Model) =>
      ranked(model).filter((each) => {
        const own = model.get(each)!;
        return (isMinOpen ? own > min : own >= min) && (isMaxOpen ? own < max : own <= max);
      }),
  }));
  const nameSpan = fc
    .tuple(name, fc.boolean(), name, fc.boolean())
    .map(([min, isMinOpen, max, isMaxOpen]) => ({
      bounds: [(isMinOpen ? '(' : '[') + min, (isMaxOpen ? '(' : '[') + max],
      within: (model: Model) =>
        ranked(model).filter(
          (each) => (isMinOpen ? each > min : each >= min) && (isMaxOpen ? each < max : each <= max),
        ),
    }));
  const anySpan = fc.oneof(
    span.map((each) => ({ ...each, by: 'byscore', counter: 'zcount' })),
    nameSpan.map((each) => ({ ...each, by: 'bylex', counter: 'zlexcount' })),
  );
  const adding = (minLength: number, maxLength: number): fc.Arbitrary<Step> =>
    fc.array(fc.tuple(score, name), { minLength, maxLength, size: 'max' }).map((pairs) => ({
      argv: ['zadd', 'k', ...pairs.flatMap(([each, member]) => [textOf(each), member])],
      apply: (model) =>
        -model.size + pairs.reduce((all, [each, member]) => all.set(member, each), model).size,
    }));
  const step: fc.Arbitrary<Step> = fc.oneof(
    adding(1, 4),
    name.map((one): Step => ({ argv: ['zrem', 'k', one], apply: (model) => removeAll(model, [one]) })),
    name.map((one): Step => ({
      argv: ['zrank', 'k', one],
      apply: (model) => (model.has(one) ? ranked(model).indexOf(one) : null),
    })),
    anySpan.map(({ bounds, within, counter }): Step => ({
      argv: [counter, 'k', ...bounds],
      apply: (model) => within(model).length,
    })),
    fc
      .tuple(anySpan, fc.nat(12), fc.integer({ min: -1, max: 6 }), fc.boolean())
      .map(([{ bounds, within, by }, offset, count, isReversed]): Step => ({
        argv: [
          ...(isReversed ? [`zrevrange${by}`, 'k', ...bounds.toReversed()] : [`zrange${by}`, 'k', ...bounds]),
          ...`limit ${offset} ${count}`.split(' '),
        ],
        apply: (model) =>
          (isReversed ? within(model).reverse() : within(model)).slice(
            offset,
            count < 0 ? undefined : offset + count,
          ),
      })),
    fc.tuple(fc.nat(100), fc.nat(5)).map(([start, more]): Step => ({
      argv: ['zrange', 'k', String(start), String(start + more)],
      apply: (model) => ranked(model).slice(start, start + more + 1),
    })),
    fc.nat(3).map((last): Step => ({
      argv: ['zremrangebyrank', 'k', '0', String(last)],
      apply: (model) => removeAll(model, ranked(model).slice(0, last + 1)),
    })),
  );

  it('is that of a plain map, with and without a cache of scores', () => {
    const transactions = fc.array(fc.array(step, { minLength: 1, maxLength: 6 }), {
      maxLength: 12,
      size: 'max',
    });
    const sizes = fc.tuple(
      fc.constantFrom(1, 60, 200, 16_000),
      fc.constantFrom(0, 20_000, CACHE_BYTES),
      fc.constantFrom(0, 2_000, CACHE_BYTES),
    );
    const property = fc.property(
      sizes,
      adding(30, 200),
      transactions,
      ([leafBytes, cacheBytes, nameBytes], first, later) => {
        const store = new PagedStore(leafBytes);
        if (cacheBytes > 0) store.scoreCache = cacheOf(cacheBytes, nameBytes);
        const uncached = new PagedStore(leafBytes);
        const model: Model = new Map();
        for (const steps of [[first], ...later]) {
          expect(store.run(...steps.map(({ argv }) => argv))).to.deep.equal(
            steps.map(({ apply }) => apply(model)),
          );
          uncached.run(...steps.map(({ argv }) => argv));
          expect(store.value).to.equal(uncached.value);
        }
      },
    );
    fc.assert(property, { numRuns: effort({ quick: 60, full: 600 }), includeErrorInReport: true });
  });

  it('decodes each page at most twice for many pops, and asks for their pages in a few evaluations', () => {
    const store = storeOfJobs((index) => index);
    const pageCount = store.pages.size;
    const replies = store.run(...Array.from({ length: 500 }, () => ['zpopmin', 'k']));
    expect(replies.at(-1)).to.deep.equal([jobAt(499), { double: 499 }]);
    expect(store.cost.pageReadCount).to.be.at.most(2 * pageCount);
    expect(store.cost.evaluationCount).to.be.below(12);
  });

  it('decodes each page once for many ranks', () => {
    const store = storeOfJobs((index) => index);
    store.run(
      ...Array.from({ length: 100 }, (_, index) => ['zrange', 'k', `${1_000 + index}`, `${1_000 + index}`]),
    );
    expect(store.cost.pageReadCount).to.be.at.most(store.pages.size);
  });

  it('reads only the leaves of the answer once the cache knows the scores', () => {
    const store = storeOfJobs((index) => index);
    store.scoreCache = cacheOf(CACHE_BYTES, 0);
    store.run(['zrange', 'k', '0', '-1']);
    const expected = {
      'zrangebyscore k 1500 1500': [jobAt(1_500)],
      'zrange k 1400 1401': [jobAt(1_400), jobAt(1_401)],
      'zcount k 1000 (2000': 1_000,
      [`zrank k ${jobAt(1_700)}`]: 1_700,
      'zremrangebyscore k 1500 1500': 1,
    };
    for (const [command, reply] of Object.entries(expected)) {
      expect(store.run(command.split(' '))).to.deep.equal([reply]);
      expect(store.cost.pageReadCount, command).to.be.at.most(4);
    }
  });

  it('reads only one leaf for an end of many equal scores once the cache knows them', () => {
    const store = storeOfJobs(() => 7);
    store.scoreCache = cacheOf(CACHE_BYTES, 0);
    store.run(['zrange', 'k', '0', '-1']);
    const replies = store.run(
      ['zrangebyscore', 'k', '-inf', '9', 'limit', '0', '1'],
      ['zrange', 'k', '-1', '-1'],
    );
    expect(replies).to.deep.equal([[jobAt(0)], [jobAt(2_999)]]);
    expect(store.cost.pageReadCount).to.equal(2);
  });

  it('reads no page once the cache knows the names, unless another key has cached them', () => {
    const store = storeOfJobs((index) => index);
    store.scoreCache = cacheOf(CACHE_BYTES);
    store.run(['zrange', 'k', '0', '-1']);
    store.run(['zrevrange', 'k', '0', '99'], ['zrange', 'k', '1400', '1424'], ['zlexcount', 'k', '-', '+']);
    expect(store.cost.pageReadCount).to.equal(0);
    store.key = 'other';
    store.run(['zrange', 'other', '0', '0']);
    expect(store.cost.pageReadCount).to.equal(1);
  });

  it('asks for the pages of many pops in a few evaluations, also if the cache knows their members', () => {
    const store = storeOfJobs((index) => index);
    store.scoreCache = cacheOf(CACHE_BYTES);
    store.run(['zrange', 'k', '0', '-1']);
    store.run(...Array.from({ length: 500 }, () => ['zpopmin', 'k']));
    expect(store.cost.evaluationCount).to.be.below(12);
  });

  it('reports a damaged leaf to each command that needs it', () => {
    const store = storeOfJobs((index) => index);
    const [id, leaf] = [...store.pages].find(([, page]) => page.includes(jobAt(5)))!;
    store.pages.set(id, leaf.slice(0, -5));
    const whole = ['zrange', 'k', '0', '-1'];
    for (const reply of store.run(whole, whole)) {
      expect(reply).to.have.property('error').that.includes('is damaged');
    }
  });
});

describe('the cache of scores', () => {
  it('lets a thread search a set that it may read only in parts', async () => {
    const store = storeOfJobs((index) => index);
    const rows = { items: new Map([['k', { value: store.value!, position: '1' }]]), nowMs: 0 };
    let pageCount = 0;
    const fetch: Fetch = (miss) => {
      const { pageIds } = miss as { readonly pageIds: readonly string[] };
      pageCount += pageIds.length;
      if (pageCount > 170) return Promise.reject(new Error('too many pages'));
      return Promise.resolve({ pages: new Map(pageIds.map((id) => [id, store.pages.get(id)!])) });
    };
    const thread = new ScriptThread(new FakeClock(), { msMax: 1_000 });
    const search = (): Promise<unknown> => {
      pageCount = 0;
      return thread.evaluate([{ commands: [['zrangebyscore', 'k', '1500', '1500']] }], rows, { fetch }).then(
        ({ results }) => results[0],
        ({ message }: Error) => message,
      );
    };
    try {
      const found = [[jobAt(1_500)]];
      expect([await search(), await search(), await search()]).to.deep.equal([
        'too many pages',
        found,
        found,
      ]);
      expect(pageCount).to.equal(0);
    } finally {
      await thread.stop();
    }
  });
});
