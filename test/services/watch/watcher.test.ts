import { expect } from 'chai';
import { formatPosition } from '../../../lib/protocol/position.ts';
import type { Watch, WatchRequest } from '../../../lib/services/watch/watch-api.ts';
import type { WatchEvent } from '../../../lib/services/watch/watcher.ts';
import { rejectionOf } from '../../env/rejection.ts';
import { promote, untilEqual } from '../../cluster/promotion/three-nodes.ts';
import { type Machine, MemoryCluster } from '../../support/memory-cluster.ts';
import { executeSingle } from '../../support/execute.ts';
import { executeBatch } from '../../../lib/services/write-api.ts';

describe('a watcher', () => {
  let cluster: MemoryCluster;
  let primary: Machine;
  let replica: Machine;
  afterEach(() => cluster.stopAll());

  const begin = async (...options: Parameters<typeof MemoryCluster.pair>): Promise<void> =>
    void ({ cluster, primary, replica } = await MemoryCluster.pair(...options));
  const open = ({ node }: Machine, request: Partial<WatchRequest> = {}): Promise<Watch> =>
    cluster.clock.until(
      node.watches.open(
        { prefixes: [], keys: [], start: 'now', hasValues: true, ...request },
        new AbortController().signal,
      ),
    );
  const next = (watch: Watch): Promise<readonly WatchEvent[]> => cluster.clock.until(watch.next(100));
  const put = (key: string, value = 'v'): Promise<unknown> => cluster.clock.until(primary.put(key, value));

  /** All changes up to the next position alone. */
  async function changesOf(watch: Watch): Promise<readonly WatchEvent[]> {
    const changes: WatchEvent[] = [];
    for (let events = await next(watch); events[0]!.key !== undefined; events = await next(watch)) {
      changes.push(...events);
    }
    return changes;
  }

  it('gets a change once, however many of its prefixes and keys match', async () => {
    await begin();
    const watch = await open(replica, { prefixes: ['a/', 'a/b', 'a/'], keys: ['a/b', 'é'] });
    await next(watch);
    for (const key of ['a/b', 'a', 'éé', 'é']) await put(key);
    expect((await changesOf(watch)).map(({ key }) => key)).to.deep.equal(['a/b', 'é']);
  });

  it('gets a large batch in pieces, with one position at its end', async () => {
    await begin();
    const watch = await open(primary, { prefixes: ['k'] });
    await next(watch);
    const writes = ['k1', 'k2', 'k3', 'other'].map((key) => ({
      operation: { kind: 'put', key, value: 'v'.repeat(300_000) } as const,
      condition: {},
    }));
    await cluster.clock.until(executeBatch(primary.node.writes, writes));
    const pieces = [await next(watch), await next(watch), await next(watch)];
    expect(pieces.map((events) => events.map(({ key, position }) => [key, position]))).to.deep.equal([
      [['k1', undefined]],
      [['k2', undefined]],
      [['k3', primary.node.reads.visiblePosition()]],
    ]);
  });

  it('has the rows of its first position, though they change between pages', async () => {
    await begin();
    await primary.fill(1_500);
    const watch = await open(primary, { start: 'initial' });
    const firstPage = await next(watch);
    for (const key of ['key0', 'key999', 'new']) await put(key, 'changed');
    await cluster.clock.until(executeSingle(primary.node.writes, { kind: 'delete', key: 'key1' }, {}));
    await cluster.clock.advance(2_000);
    const rows = new Map<string, string>();
    for (const { key, value, deleted, position } of [...firstPage, ...(await changesOf(watch))]) {
      expect(position).to.equal(undefined);
      if (deleted === undefined) rows.set(key!, String(value));
      else rows.delete(key!);
    }
    const { entries } = await cluster.clock.until(
      primary.node.reads.listKeys({ limit: 10_000, detail: 'value' }),
    );
    expect(Object.fromEntries(rows)).to.deep.equal(
      Object.fromEntries(entries.map(({ key, value }) => [key, value])),
    );
    expect(await changesOf(watch)).to.deep.equal([]);
  });

  // etcd#18089
  it('fails if compaction removed its changes, but not if it removed only changes of other keys', async () => {
    await begin({ retention: { bytesMin: 1024, msMin: 0, bytesMax: 1 << 30, msMax: 3_600_000 } });
    const start = primary.node.reads.visiblePosition();
    const [stalled, idle] = [await open(primary), await open(primary, { keys: ['rare'] })];
    for (const watch of [stalled, idle]) await next(watch);
    await primary.fill(200, 'key', 60_000);
    await cluster.clock.advance(70_000);
    await put('rare');
    expect(await rejectionOf(next(stalled)))
      .to.include({ code: 'position-compacted' })
      .and.have.nested.property('extra.oldest');
    expect(await rejectionOf(open(primary, { start }))).to.include({ code: 'position-compacted' });
    expect((await changesOf(idle)).map(({ key }) => key)).to.deep.equal(['rare']);
  });

  // couchdb#3788
  it('gets the fork position if a failover has lost its position', async () => {
    await begin();
    await cluster.clock.advance(3_000);
    await untilEqual(cluster, primary, replica);
    const fork = formatPosition(primary.node.reads.visiblePosition());
    cluster.network.partition(primary.url, replica.url);
    await put('lost');
    const watch = await open(primary);
    const start = (await next(watch))[0]!.position!;
    await cluster.clock.advance(15_000);
    expect(await promote(cluster, replica)).to.include({ type: 'promoted' });
    expect(await rejectionOf(open(replica, { start }))).to.nested.include({
      code: 'position-lost',
      'extra.fork': fork,
    });
    cluster.network.heal();
    await untilEqual(cluster, replica, primary);
    expect(await rejectionOf(next(watch))).to.include({ code: 'not-ready' });
  });

  // nats.rs#1596, etcd3#72
  it('gets position events while no key matches', async () => {
    await begin();
    const watch = await open(primary, { prefixes: ['none/'] });
    await next(watch);
    await put('other');
    expect(await next(watch)).to.deep.equal([{ position: primary.node.reads.visiblePosition() }]);
  });

  it('gets no change before all nodes in sync show it', async () => {
    await begin({
      live: {
        readyLagMs: 5_000,
        forwardTimeoutMs: 5_000,
        queueBytesMax: 1 << 26,
        ackDefault: 'step',
        ackMinimum: 'local',
      },
    });
    await cluster.clock.untilTrue(() => primary.node.step.isSure && replica.node.step.isSure);
    const watch = await open(primary);
    await next(watch);
    cluster.network.latencyMs = () => 20;
    const writing = primary.put('key', 'v');
    expect(await cluster.clock.until(watch.next(1_000).then(([event]) => replica.get(event!.key!)))).to.equal(
      'v',
    );
    await cluster.clock.until(writing);
  });
});
