import { expect } from 'chai';
import { spy } from 'sinon';
import { executeBatch } from '../../lib/services/write-api.ts';
import { formatPageIndex } from '../../lib/protocol/pages.ts';
import type { RequestedOperation } from '../../lib/protocol/requested-operation.ts';
import { UndoPair, del, engineOf, failureOf, put } from '../services/past/undo-pair.ts';
import { executeSingle } from '../support/execute.ts';
import {
  type PagedCollection,
  changeOf,
  collectionOf,
  withoutPageKeeper,
} from '../support/paged-collection.ts';

const LIVE = {
  readyLagMs: 5_000,
  forwardTimeoutMs: 5_000,
  queueBytesMax: 1 << 26,
  ackDefault: 'local',
  ackMinimum: 'local',
} as const;

describe('the keeper of pages', () => {
  const long = (letter: string): string => letter.repeat(2_000);
  const old = collectionOf('k', ['a', 'b', 'c'].map(long));
  const [index, leaf] = old.pages as [PagedCollection['root'], PagedCollection['root']];
  let pair: UndoPair;

  beforeEach(async () => {
    pair = await UndoPair.start({ archive: null });
    await batch([old.root, ...old.pages]);
  });
  afterEach(() => pair.stopAll());

  function batch(
    operations: readonly RequestedOperation[],
    quotaName?: string,
  ): ReturnType<typeof executeBatch> {
    const writes = operations.map((operation) => ({ operation, condition: {} }));
    return pair.clock.until(executeBatch(pair.primary.node.writes, writes, {}, { quotaName }));
  }

  const storedCount = ({ root, pages }: PagedCollection): number =>
    [root, ...pages].filter(({ key, value }) => pair.primary.get(key) === value).length;

  for (const [what, operations] of Object.entries<readonly RequestedOperation[]>({
    'a root that is moved without its pages': [put('moved', old.root.value), del('k')],
    'a root that lacks one new leaf': changeOf(old, collectionOf('k', ['x', 'y'])).toSpliced(1, 1),
    'a root whose page the same batch deletes': [old.root, del(leaf.key)],
    'a root whose index is too low': [put('k', old.root.value.replace('"height":2', '"height":3'))],
    'the delete of a leaf': [del(leaf.key)],
    'the delete of an index page': [del(index.key)],
    'another value for a page': [put(leaf.key, 'other')],
    'a deadline for a page': [{ kind: 'touch', key: leaf.key, expiry: { ttlMs: 1_000 } }],
  })) {
    it(`refuses ${what}, and the rest of its batch`, async () => {
      expect(await failureOf(batch([put('other', 'v'), ...operations]))).to.include({
        code: 'damages-collection',
      });
      expect([storedCount(old), pair.primary.get('other')]).to.deep.equal([5, undefined]);
    });
  }

  it('refuses the plain set of a root, but not the sets that arrive with it', async () => {
    const range = (text: string) => ({ bytes: Buffer.from(text), start: 0, end: text.length });
    const set = (key: string, value: string): Promise<unknown> =>
      new Promise((resolve) => {
        const listener = {
          onSynced: () => resolve('set'),
          onResult: resolve,
          onFailed: () => resolve('refused'),
        };
        const content = { key: range(key), value: range(value), ttlMs: undefined };
        pair.primary.node.writes.execute({ kind: 'plain-set', ...content, durability: {}, listener });
      });
    const sets = Promise.all([set('a', '1'), set('moved', old.root.value), set('b', '2')]);
    expect(await pair.clock.until(sets)).to.deep.equal(['set', 'refused', 'set']);
  });

  it('does not acknowledge such a root early at ack=memory', async () => {
    const moving = executeSingle(
      pair.primary.node.writes,
      put('moved', old.root.value),
      {},
      { ack: 'memory' },
    );
    expect(await failureOf(pair.clock.until(moving))).to.include({ code: 'damages-collection' });
  });

  it('sees the writes that wait for the same sync', async () => {
    const newer = collectionOf('k', ['x']);
    const { writes } = pair.primary.node;
    const all = [...newer.pages, newer.root, del(newer.pages[1]!.key), del(leaf.key)];
    const ends = await pair.clock.until(
      Promise.allSettled(all.map((each) => executeSingle(writes, each, {}))),
    );
    expect(ends.map(({ status }) => status === 'rejected').indexOf(true)).to.equal(3);
    expect([storedCount(newer), pair.primary.get(leaf.key)]).to.deep.equal([3, undefined]);
  });

  it('reads no page that the previous root has named too', async () => {
    const reads = spy(engineOf(pair.primary).table, 'storedRow');
    await batch([old.root]);
    expect(reads.args.flat()).to.deep.equal(['k']);
  });

  it('follows a tree that gains or loses a level', async () => {
    const entries = old.pages.slice(1).map(({ key }) => [key.slice(-32), 0, 1] as const);
    await batch([put('k', formatPageIndex({ height: 1, entries })), del(index.key)]);
    expect(await failureOf(batch([old.root, index, del(leaf.key)]))).to.include({
      code: 'damages-collection',
    });
    await batch([old.root, index]);
    expect(storedCount(old)).to.equal(5);
  });

  it('lets a damaged collection be changed, replaced and deleted', async () => {
    await withoutPageKeeper(() => batch([del(leaf.key)]));
    await batch(changeOf(old, collectionOf('k', [long('a'), 'x'])));
    await batch([{ kind: 'touch', key: 'k', expiry: { ttlMs: 60_000 } }]);
    await batch([old.root, ...old.pages].toSpliced(2, 1));
    await batch([put('k', 'text')]);
    await batch([del('k'), del(index.key)]);
    expect(pair.primary.get('k')).to.equal(undefined);
  });

  it('leaves the deletes of a held collection to the sweeper, and numbers the other writes', async () => {
    const newer = collectionOf('k', [long('a')]);
    {
      using hold = pair.primary.node.writes.holdPages();
      hold.roots.add('k');
      const result = await batch([...changeOf(old, newer), put('last', 'v')]);
      expect(result).to.deep.include({ position: pair.primary.node.reads.read('last')!.position });
      await pair.clock.advance(30_000);
      expect(storedCount(old)).to.equal(4);
    }
    await pair.clock.advance(18_000);
    expect([storedCount(old), storedCount(newer)]).to.deep.equal([1, 3]);
  });

  describe('at a full quota', () => {
    beforeEach(async () => {
      pair.primary.node.reconfigure({
        ...LIVE,
        quotas: [{ name: 'team', prefixes: ['k'], quotaBytes: 1_024 }],
      });
      await pair.clock.advance(3_000);
    });

    it('takes a smaller collection, whose pages come ahead of it', async () => {
      const smaller = collectionOf('k', ['x', 'y'].map(long));
      await batch(smaller.pages, 'team');
      await batch([smaller.root], 'team');
      expect(storedCount(smaller)).to.equal(4);
    });

    it('takes a string that is larger than the root, and smaller than the collection', async () => {
      await batch([put('k', long('s'))], 'team');
      expect(pair.primary.get('k')).to.equal(long('s'));
    });

    it('refuses a larger collection, and a new one, with their roots', async () => {
      for (const { pages, root } of [
        collectionOf('k', ['w', 'x', 'y', 'z'].map(long)),
        collectionOf('k2', ['x']),
      ]) {
        await batch(pages, 'team');
        expect(await failureOf(batch([root], 'team'))).to.include({ code: 'quota-exceeded' });
      }
    });
  });
});
