import { expect } from 'chai';
import { rangeOfKey } from '../../../lib/protocol/key-range.ts';
import type { RequestedOperation } from '../../../lib/protocol/requested-operation.ts';
import { executeSingle } from '../../support/execute.ts';
import {
  type PagedCollection,
  changeOf,
  collectionOf,
  withoutPageKeeper,
} from '../../support/paged-collection.ts';
import { NO_KEYS, UndoPair, at, del, engineOf, failureOf, put } from './undo-pair.ts';

describe('an undo of a large collection', () => {
  const old = collectionOf('k', ['a', 'b']);
  const newer = collectionOf('k', ['a', 'c']);
  let cluster: UndoPair;

  afterEach(() => cluster.stopAll());

  async function start(
    options: Parameters<typeof UndoPair.start>[0] = { archive: null },
  ): Promise<UndoPair['now']> {
    cluster = await UndoPair.start(options);
    await cluster.write(...old.pages, old.root);
    return cluster.now;
  }

  function expectWhole({ root, pages }: PagedCollection): void {
    for (const { key, value } of [root, ...pages]) expect(cluster.primary.get(key), key).to.equal(value);
  }

  /** Runs `write` when the undo has looked up all pages, and is about to queue its first batch. */
  function beforeCommit(write: () => Promise<unknown>): void {
    const { throttle } = engineOf(cluster.primary);
    throttle.waitForBulk = async () => {
      throttle.waitForBulk = () => undefined;
      await write();
    };
  }

  it('writes the missing pages before the root, deletes none, counts one key, and can be undone', async () => {
    const to = await start();
    await cluster.write(...changeOf(old, newer));
    const undo = await cluster.undo({ to });
    expect(undo.counts).to.deep.equal({ ...NO_KEYS, reverted: 1 });
    expect(undo.keysFound).to.equal(1);
    expect(undo.position.lsn - undo.positionBefore.lsn).to.equal(3);
    expect(cluster.primary.node.reads.read('k')!.position).to.deep.equal(undo.position);
    expectWhole(old);
    expectWhole({ ...newer, root: old.root });

    await cluster.write(del(newer.pages[0]!.key), del(newer.pages[2]!.key));
    await cluster.undo({ to: at(undo.positionBefore), until: at(undo.position) });
    expectWhole(newer);
  });

  it('takes pages that were swept after `until` from the snapshot, for a range of one key', async () => {
    // With this retention, the archive gets a snapshot every 10 s.
    await start({ archive: { retentionMs: 70_000 } });
    await cluster.clock.advance(12_000);
    await cluster.outgrowLog();
    const to = cluster.now;
    await cluster.write(del('k'));
    const until = cluster.now;
    await cluster.write(...old.pages.map(({ key }) => del(key)));
    await cluster.undo({ to, until, range: rangeOfKey('k') });
    expectWhole(old);
  });

  it('finds the pages that follow a root whose own position is the target', async () => {
    cluster = await UndoPair.start({ archive: null });
    await withoutPageKeeper(() => cluster.write(old.root, ...old.pages));
    const to = at(cluster.primary.node.reads.read('k')!.position);
    await cluster.write(...changeOf(old, newer));
    await cluster.undo({ to });
    expectWhole(old);
  });

  it('leaves a collection whole that a gateway writes meanwhile', async () => {
    const to = await start();
    await cluster.write(...changeOf(old, newer));
    const newest = collectionOf('k', ['c', 'd']);
    beforeCommit(() => writeAll(changeOf(newer, newest)));
    expect((await cluster.undo({ to })).counts).to.deep.equal({ ...NO_KEYS, kept: 1 });
    expectWhole(newest);
  });

  for (const moment of ['just before', 'in the same group as'] as const) {
    it(`keeps a page whose delete comes ${moment} the commit of its root`, async () => {
      const to = await start();
      await cluster.write(del('k'));
      beforeCommit(() => {
        const deleting = writeAll([del(old.pages[1]!.key)]);
        return moment === 'just before' ? deleting : Promise.resolve();
      });
      expect((await cluster.undo({ to })).counts).to.deep.equal({ ...NO_KEYS, restored: 1 });
      expectWhole(old);
    });
  }

  it('does the other keys, and then names a root whose pages never existed', async () => {
    await start();
    await withoutPageKeeper(() => cluster.write(newer.root, put('k2', 'text')));
    const to = cluster.now;
    await cluster.write(del('k'), del('k2'));
    expect((await failureOf(cluster.undo({ to }))).message).to.include(
      '1 large collection alone, such as "k"',
    );
    expect(['k', 'k2'].map((key) => cluster.primary.get(key))).to.deep.equal([undefined, 'text']);
  });

  for (const [what, damage] of Object.entries({
    'lost a leaf': del(old.pages[1]!.key),
    'lost an index page': del(old.pages[0]!.key),
    'an altered leaf': put(old.pages[2]!.key, 'altered'),
  })) {
    it(`mends an unchanged root that has ${what}, as its dry run says`, async () => {
      const to = await start();
      await withoutPageKeeper(() => cluster.write(damage));
      const { lsn } = cluster.primary.node.reads.visiblePosition();
      expect((await cluster.undo({ to, isDryRun: true })).counts).to.deep.equal({ ...NO_KEYS, restored: 1 });
      expect(cluster.primary.node.reads.visiblePosition().lsn).to.equal(lsn);
      expect((await cluster.undo({ to, range: rangeOfKey('k') })).counts).to.deep.equal({
        ...NO_KEYS,
        restored: 1,
      });
      expectWhole(old);
      expect((await cluster.undo({ to })).counts).to.deep.equal(NO_KEYS);
    });
  }

  it('leaves pages out of the last changes', async () => {
    const to = await start();
    const { lastChanges = [] } = (await cluster.undo({ to })).changes;
    expect(lastChanges.map(({ key, count }) => [key, count])).to.deep.equal([['k', 1]]);
  });

  function writeAll(operations: readonly RequestedOperation[]): Promise<unknown> {
    return Promise.all(operations.map((each) => executeSingle(cluster.primary.node.writes, each, {})));
  }
});
