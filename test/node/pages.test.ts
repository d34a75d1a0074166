import { createHash } from 'node:crypto';
import { expect } from 'chai';
import { spy, stub } from 'sinon';
import { DiskFullError } from '../../lib/base/errors.ts';
import { KeySelection } from '../../lib/services/watch/key-selection.ts';
import { executeBatch } from '../../lib/services/write-api.ts';
import { typeMarkOf } from '../../lib/protocol/collection-mark.ts';
import { formatPageIndex, isPageKey, pageKeyOf } from '../../lib/protocol/pages.ts';
import type { RequestedOperation } from '../../lib/protocol/requested-operation.ts';
import { DamagedRowError } from '../../lib/storage/table/check/table-damage.ts';
import type { CommitRequest } from '../../lib/write/commit-request.ts';
import { GroupCommit } from '../../lib/write/group-commit.ts';
import { UndoPair, del, engineOf, put } from '../services/past/undo-pair.ts';
import { commitSingle } from '../support/execute.ts';
import {
  type PagedCollection,
  changeOf,
  collectionOf,
  withoutPageKeeper,
} from '../support/paged-collection.ts';
import { onlyDeletes } from '../support/only-deletes.ts';

const SWEPT_MS = 18_000;

const idOf = (value: string): string => createHash('sha256').update(value).digest('hex').slice(0, 32);
const keyOf = (value: string, root = 'k'): string => pageKeyOf(root, idOf(value));
const page = (value: string, root = 'k'): RequestedOperation => put(keyOf(value, root), value);
const indexOf = (height: number, ...values: readonly string[]): string =>
  formatPageIndex({ height, entries: values.map((value) => [idOf(value)]) });
const INDEX = indexOf(1, 'one', 'two');
const ROOT = `${typeMarkOf('set')}\n${indexOf(2, INDEX)}\n}`;
const TREE = [page(INDEX), page('one'), page('two'), put('k', ROOT)];

describe('pages on a node', () => {
  let cluster: UndoPair;

  beforeEach(async () => {
    // The row cache would hide the rows that some tests damage.
    cluster = await UndoPair.start({ archive: null, node: { cacheBytes: 0 } });
  });
  afterEach(() => cluster.stopAll());

  async function pageCountAfter(waitMs: number): Promise<number> {
    await cluster.clock.advance(waitMs);
    const request = { limit: 1_000, detail: 'key', showsPages: true } as const;
    const { entries } = await cluster.clock.until(cluster.primary.node.reads.listKeys(request));
    return entries.filter(({ key }) => isPageKey(key)).length;
  }

  /** Calls `race` when the sweeper has planned its first batch, and queues that batch afterwards. */
  function beforeFirstSweep(race: (queue: GroupCommit) => Promise<unknown> | undefined): void {
    const execute = stub(GroupCommit.prototype, 'execute');
    execute.callsFake(function (this: GroupCommit, request: CommitRequest) {
      if (!('guard' in request)) return execute.wrappedMethod.call(this, request);
      execute.restore();
      const racing = race(this);
      if (racing === undefined) this.execute(request);
      else void racing.then(() => this.execute(request));
    });
  }

  it('are hidden from counts, watches and range deletes, and count as bytes', async () => {
    await cluster.write(...TREE);
    const { reads, writes } = cluster.primary.node;
    expect(await cluster.clock.until(reads.countKeys({}))).to.include({ count: 1 });
    const measuring = reads.measureUsage(
      { prefix: '', delimiter: '-', limit: 9 },
      new AbortController().signal,
    );
    const { total, folders, largestKeys } = await cluster.clock.until(measuring);
    expect([total.keys, folders]).to.deep.equal([1, []]);
    expect(total.bytes).to.be.above(ROOT.length + INDEX.length);
    expect(largestKeys).to.deep.equal([{ key: 'k', bytes: total.bytes }]);
    expect(new KeySelection({ prefixes: ['k'], keys: [] }).has(keyOf('one'))).to.equal(false);
    const { value: removal } = await cluster.clock.until(
      writes.deleteKeys({})[Symbol.asyncIterator]().next(),
    );
    expect([removal?.deleted, await pageCountAfter(0)]).to.deep.equal([1, 3]);
  });

  for (const [what, change, left] of [
    ['is deleted', del('k'), 0],
    ['becomes a string', put('k', 'text'), 0],
    ['expires', { kind: 'touch', key: 'k', expiry: { ttlMs: 1 } }, 0],
    ['names other pages', put('k', indexOf(1, 'two')), 1],
  ] as const) {
    it(`are swept when their root ${what}`, async () => {
      await cluster.write(...TREE);
      expect(await pageCountAfter(SWEPT_MS)).to.equal(3);
      await cluster.write(change);
      expect(await pageCountAfter(SWEPT_MS)).to.equal(left);
    });
  }

  /** Fails the primary's reads of this row for as long as it exists, or until the result is called. */
  function damage(key: string): () => void {
    const { store } = engineOf(cluster.primary);
    const get = stub(store, 'get');
    get.callsFake((wanted) => {
      const row = get.wrappedMethod.call(store, wanted);
      if (wanted === key && row !== undefined) throw new DamagedRowError(key);
      return row;
    });
    return () => get.restore();
  }

  for (const [what, value] of [
    ['leaf', 'one'],
    ['index page', INDEX],
  ] as const) {
    it(`are swept with a damaged ${what} among them`, async () => {
      await cluster.write(...TREE);
      expect(await pageCountAfter(SWEPT_MS)).to.equal(3);
      damage(keyOf(value));
      await cluster.write(del('k'));
      expect(await pageCountAfter(SWEPT_MS)).to.equal(0);
    });
  }

  it('stay until a damaged root is repaired, while those of other roots are swept', async () => {
    await cluster.write(...TREE, page('orphan'), page('other', 'l'));
    await cluster.clock.advance(3_000);
    const repair = damage('k');
    expect(await pageCountAfter(SWEPT_MS)).to.equal(4);
    repair();
    expect(await pageCountAfter(SWEPT_MS)).to.equal(3);
  });

  it('may come some seconds before their root', async () => {
    await cluster.write(page('early'));
    await cluster.clock.advance(7_000);
    await cluster.write(page('one'));
    expect(await pageCountAfter(7_500)).to.be.above(0);
    expect(await pageCountAfter(SWEPT_MS)).to.equal(0);
  });

  it('all stay if an index is missing, altered or malformed', async () => {
    await withoutPageKeeper(async () => {
      await cluster.write(put('missing', ROOT), page('one', 'missing'));
      await cluster.write(
        put('altered', ROOT),
        put(keyOf(INDEX, 'altered'), indexOf(1)),
        page('one', 'altered'),
      );
      await cluster.write(put('malformed', ROOT.slice(0, 70)), page('one', 'malformed'));
    });
    expect(await pageCountAfter(SWEPT_MS)).to.equal(4);
  });

  for (const isSynced of [true, false]) {
    it(`stay if their root is ${isSynced ? 'committed' : 'queued'} between plan and delete`, async () => {
      await cluster.write(page('one'));
      beforeFirstSweep((queue) => {
        const committing = commitSingle(queue, put('k', indexOf(1, 'one')));
        return isSynced ? committing : undefined;
      });
      expect(await pageCountAfter(SWEPT_MS)).to.equal(1);
    });
  }

  it('stay if they are written again between plan and delete', async () => {
    await cluster.write(page('one'));
    beforeFirstSweep((queue) => commitSingle(queue, page('one')));
    expect(await pageCountAfter(12_000)).to.equal(1);
  });

  describe('that fill several batches of the sweeper', () => {
    const orphans = Array.from({ length: 400 }, (_, index) => `orphan ${index}`);
    const leaves = Array.from({ length: 200 }, (_, index) => `leaf ${index}`);
    const large = indexOf(1, ...leaves);

    beforeEach(() =>
      cluster.write(
        ...[large, ...leaves, ...orphans].map((value) => page(value)),
        put('k', indexOf(2, large)),
      ),
    );

    it('cost no further walk through their tree', async () => {
      const reads = spy(engineOf(cluster.primary).table, 'storedRow').withArgs(keyOf(large));
      let readCount = 0;
      beforeFirstSweep(() => void (readCount = reads.callCount));
      let pageCount = Infinity;
      while (pageCount > 201) pageCount = await pageCountAfter(1_000);
      expect([pageCount, reads.callCount]).to.deep.equal([201, readCount]);
    });

    it('stay if their root names them after the walk of the sweeper', async () => {
      const index = indexOf(1, ...orphans.slice(200));
      const operations = [page(index), put('k', indexOf(2, large, index))];
      beforeFirstSweep((queue) => Promise.all(operations.map((operation) => commitSingle(queue, operation))));
      expect(await pageCountAfter(2 * SWEPT_MS)).to.equal(402);
    });
  });

  it('are found by a new primary, which then leaves unchanged roots alone', async () => {
    await cluster.write(...TREE, page('one', 'gone'), page('one', keyOf('nested')));
    await cluster.promote();
    expect(await pageCountAfter(SWEPT_MS)).to.equal(3);
    await cluster.clock.advance(SWEPT_MS);
    const listing = spy(engineOf(cluster.primary).store, 'scan').withArgs('keyPage');
    await cluster.write(put('other', 'v'));
    await cluster.clock.advance(SWEPT_MS);
    expect(listing.callCount).to.equal(0);
  });

  describe('that a batch replaces', () => {
    const stateOf = (step: number): PagedCollection => collectionOf('k', ['a', `b${step}`]);
    const batch = (operations: readonly RequestedOperation[]): Promise<unknown> => {
      const writes = operations.map((operation) => ({ operation, condition: {} }));
      return cluster.clock.until(executeBatch(cluster.primary.node.writes, writes, {}));
    };
    async function keepChanging(fromStep: number, toStep: number): Promise<void> {
      for (let step = fromStep; step < toStep; step += 1) {
        await batch(changeOf(stateOf(step), stateOf(step + 1)));
        await cluster.clock.advance(300);
      }
    }

    beforeEach(() => batch([...stateOf(0).pages, stateOf(0).root]));

    it('and deletes cost the sweeper no listing, even if their root keeps changing', async () => {
      await keepChanging(0, 70);
      const listing = spy(engineOf(cluster.primary).store, 'scan').withArgs('keyPage');
      await keepChanging(70, 110);
      expect(listing.callCount).to.equal(0);
      await cluster.write(del('k'));
      expect(await pageCountAfter(SWEPT_MS)).to.equal(0);
    });

    for (const [what, operations] of [
      ['does not delete', changeOf(stateOf(0), stateOf(1)).slice(0, -1)],
      ['adds in vain', [page('unnamed'), ...changeOf(stateOf(0), stateOf(1))]],
    ] as const) {
      it(`leave the sweeper one that it ${what}`, async () => {
        await cluster.clock.advance(SWEPT_MS);
        await batch(operations);
        expect(await pageCountAfter(0)).to.equal(4);
        await keepChanging(1, 60);
        expect(await pageCountAfter(0)).to.equal(3);
      });
    }
  });

  it('are swept while the disk has no room for puts or for the table', async () => {
    await cluster.write(...TREE);
    expect(await pageCountAfter(0)).to.equal(3);
    const { store, table, diskReserve } = engineOf(cluster.primary);
    await cluster.clock.until(table.appliedThrough(table.visible.lsn));
    const full = new DiskFullError('no space left');
    const stubs = [
      stub(store, 'apply').rejects(full),
      stub(diskReserve, 'shortage').returns(onlyDeletes(full)),
    ];
    await cluster.write(del('k'));
    await cluster.clock.advance(SWEPT_MS);
    expect(cluster.primary.get(keyOf('one'))).to.equal(undefined);
    for (const each of stubs) each.restore();
  });
});
