import { expect } from 'chai';
import { restore, spy, stub } from 'sinon';
import type { KeyListRequest } from '../../lib/services/read-api.ts';
import type { KeyRemoval } from '../../lib/services/write-api.ts';
import { type Machine, MemoryCluster } from '../support/memory-cluster.ts';
import { MemoryStore } from '../support/memory-store.ts';
import { executeSingle } from '../support/execute.ts';

async function keysOf(machine: Machine, request: Partial<KeyListRequest> = {}): Promise<readonly string[]> {
  return (await machine.node.reads.listKeys({ limit: 10_000, detail: 'key', ...request })).entries.map(
    ({ key }) => key,
  );
}

describe('keys of a node', () => {
  afterEach(() => restore());

  it('are listed as soon as reads show them, on any node', async () => {
    const { cluster, primary, replica } = await MemoryCluster.pair();
    for (let index = 0; index < 20; index += 1) {
      await cluster.clock.until(primary.put(`k${index}`, 'v'));
      expect(await cluster.clock.until(keysOf(primary))).to.have.length(index + 1);
      const position = primary.node.reads.visiblePosition();
      await cluster.clock.until(replica.node.reads.waitFor(position, 5_000));
      const page = await cluster.clock.until(replica.node.reads.listKeys({ limit: 1, detail: 'position' }));
      expect(page).to.deep.include({ position, isLast: index === 0 });
      expect((await cluster.clock.until(replica.node.reads.countKeys({ prefix: 'k' }))).count).to.equal(
        index + 1,
      );
    }
    await cluster.stopAll();
  });

  it('are listed and counted while SQLite is busy, at the position of the last write', async () => {
    const { cluster, primary, replica } = await MemoryCluster.pair();
    await cluster.clock.until(Promise.all(['a/kept', 'a/deleted'].map((key) => primary.put(key, 'v'))));
    await cluster.clock.advance(5_000);
    const busy = Promise.withResolvers<void>();
    const apply = stub(MemoryStore.prototype, 'apply').callsFake(async function (this: MemoryStore, ...args) {
      await busy.promise;
      return apply.wrappedMethod.apply(this, args);
    });
    await cluster.clock.until(executeSingle(primary.node.writes, { kind: 'delete', key: 'a/deleted' }, {}));
    await cluster.clock.until(primary.put('a/new', 'v'));
    await cluster.clock.until(primary.put('b/other', 'v'));
    const position = primary.node.reads.visiblePosition();
    for (const { reads } of [primary.node, replica.node]) {
      await cluster.clock.until(reads.waitFor(position, 5_000));
      const list = await cluster.clock.until(reads.listKeys({ prefix: 'a/', limit: 9, detail: 'key' }));
      expect(list).to.deep.equal({ position, entries: [{ key: 'a/kept' }, { key: 'a/new' }], isLast: true });
      expect(await cluster.clock.until(reads.countKeys({ prefix: 'a/' }))).to.deep.equal({
        position,
        count: 2,
      });
    }
    busy.resolve();
    await cluster.stopAll();
  });

  // redis#4906
  it('are all on some page, though the table shrinks between pages', async () => {
    const { cluster, primary } = await MemoryCluster.pair();
    await primary.fill(100);
    const all = await cluster.clock.until(keysOf(primary));
    const listed: string[] = [];
    for (
      let page = all.slice(0, 7) as readonly string[];
      page.length > 0;
      page = await cluster.clock.until(keysOf(primary, { after: page.at(-1)!, limit: 7 }))
    ) {
      listed.push(...page);
      await cluster.clock.until(
        Promise.all(page.map((key) => executeSingle(primary.node.writes, { kind: 'delete', key }, {}))),
      );
    }
    expect(listed).to.have.length(100).and.deep.equal(all);
    await cluster.stopAll();
  });

  // consul#1278
  it('are deleted with one sync for a hundred or more, also over several turns of the store (slow)', async () => {
    const { cluster, primary, replica } = await MemoryCluster.pair({
      segmentBytes: 1 << 22,
      checkpointOperations: 100_000,
    });
    await replica.stop();
    await primary.fill(34_000);
    const syncs = spy();
    Object.assign(primary.metrics, { syncSeconds: { observe: syncs } });
    let deleted = 0;
    await cluster.clock.until(
      (async () => {
        for await ({ deleted } of primary.node.writes.deleteKeys({ prefix: 'key' }));
      })(),
    );
    expect(deleted).to.equal(34_000);
    expect(syncs.callCount).to.be.within(1, 340);
    await cluster.stopAll();
  });

  it('are deleted only by the primary, also if the node finds none in the range', async () => {
    const { cluster, replica } = await MemoryCluster.pair();
    const removal = replica.node.writes.deleteKeys({ prefix: 'a' })[Symbol.asyncIterator]();
    const outcome = await cluster.clock.until(removal.next().catch((error: unknown) => error));
    expect(outcome).to.have.property('code', 'not-primary');
    await cluster.stopAll();
  });

  it('survive a range delete if they are written after it began', async () => {
    const { cluster, primary, replica } = await MemoryCluster.pair();
    await primary.fill(5_000, 'a');
    await primary.fill(10, 'b');
    const removing = (async () => {
      let last: KeyRemoval | undefined;
      for await (const progress of primary.node.writes.deleteKeys({ prefix: 'a' })) {
        expect(progress.deleted).to.be.greaterThan(last?.deleted ?? 0);
        // Behind the cursor, under it and before it; one that is new, and one that goes.
        if (last === undefined) {
          await Promise.all([
            ...['a0', 'a2500', 'a999', 'a4new'].map((key) => primary.put(key, 'new')),
            executeSingle(primary.node.writes, { kind: 'delete', key: 'a998' }, {}),
          ]);
        }
        last = progress;
      }
      return last;
    })();
    const last = await cluster.clock.until(removing);
    expect(last?.deleted).to.equal(5_000 - 3);
    expect(await cluster.clock.until(keysOf(primary, { prefix: 'a' }))).to.deep.equal([
      'a0',
      'a2500',
      'a4new',
      'a999',
    ]);
    await cluster.clock.until(replica.node.reads.waitFor(last!.position!, 5_000));
    expect(await cluster.clock.until(keysOf(replica, { prefix: 'a' }))).to.deep.equal([
      'a0',
      'a2500',
      'a4new',
      'a999',
    ]);
    expect((await cluster.clock.until(primary.node.reads.countKeys({ prefix: 'b' }))).count).to.equal(10);
    await cluster.stopAll();
  });
});
