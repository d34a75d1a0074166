import { expect } from 'chai';
import { bodyOf } from '../../../lib/env/network/transport.ts';
import { type BatchWrite, type WriteDurability, executeBatch } from '../../../lib/services/write-api.ts';
import { FILLS_PATH } from '../../../lib/services/position-questions.ts';
import { sleep } from '../../../lib/env/time/clock.ts';
import type { LiveNodeOptions } from '../../../lib/node/live-options.ts';
import { pageIdOf } from '../../../lib/protocol/page-walk.ts';
import { formatPageIndex, pageKeyOf } from '../../../lib/protocol/pages.ts';
import type { RequestedOperation } from '../../../lib/protocol/requested-operation.ts';
import { boundsIn } from '../../../lib/config/eviction-option.ts';
import { ArbitratedCluster } from '../../cluster/auto-failover/arbitrated-cluster.ts';
import { promote } from '../../cluster/promotion/three-nodes.ts';
import { executeSingle } from '../../support/execute.ts';
import type { Machine } from '../../support/memory-cluster.ts';
import { at, del, put } from '../../services/past/undo-pair.ts';
import type { Fault } from '../../support/memory-transport.ts';

const LIVE = {
  readyLagMs: 5_000,
  forwardTimeoutMs: 5_000,
  queueBytesMax: 1 << 26,
  ackDefault: 'step',
  ackMinimum: 'memory',
  bounds: boundsIn(['cache/=1GiB,async', 'all/=1GiB,all,async', 'synced/=1GiB']),
} as const;
const ASKING = { mayFill: true } as const;
const IF_ABSENT = { ifNoneMatch: '*' } as const;

function entry(key: string, value = 'v', ttlMs = 3_600_000): RequestedOperation {
  return { kind: 'timed-put', key, value, expiry: { ttlMs } };
}

describe('fills', () => {
  let cluster: ArbitratedCluster;
  let primary: Machine;
  let replica: Machine;
  let primarySyncMs: number;

  const configure = (more: Partial<LiveNodeOptions>): void => {
    for (const { node } of [primary, replica]) node.reconfigure({ ...LIVE, ...more });
  };
  beforeEach(async () => {
    primarySyncMs = 0;
    ({
      cluster,
      a: primary,
      b: replica,
    } = await ArbitratedCluster.of(2, {
      delay: async ({ name }) => {
        if (name === 'sync' && primarySyncMs > 0) await sleep(cluster.clock, primarySyncMs);
      },
    }));
    configure({});
  });
  afterEach(() => cluster.stopAll());

  const send = (operation: RequestedOperation, condition = {}, durability: WriteDurability = ASKING) =>
    executeSingle(primary.node.writes, operation, condition, durability);
  /** Returns the ack level of a write, or else its outcome. */
  const ackOf = async (...args: Parameters<typeof send>): Promise<unknown> => {
    const result = await cluster.clock.until(send(...args));
    return result.outcome === 'written' ? result.ack : result.outcome;
  };
  const valueAt = ({ node }: Machine, key: string): unknown => node.reads.read(key)?.value;

  it('are answered at once, and share one sync after 20 ms', async () => {
    const { lsn } = primary.node.reads.visiblePosition();
    expect(await send(entry('cache/a'))).to.deep.equal({ outcome: 'written', position: null, ack: 'memory' });
    await cluster.clock.advance(10);
    expect(await send(put('all/b', 'v'), IF_ABSENT)).to.include({ ack: 'memory' });
    await cluster.clock.advance(9);
    expect(primary.node.reads.visiblePosition().lsn).to.equal(lsn);
    await cluster.clock.advance(5);
    expect([valueAt(replica, 'cache/a'), valueAt(replica, 'all/b')]).to.deep.equal(['v', 'v']);
  });

  const ORDINARY: Readonly<Record<string, Parameters<typeof send>>> = {
    'a write that does not ask': [entry('cache/a'), {}, {}],
    'a key under a bound without async': [entry('synced/a')],
    'a key outside the bounds': [entry('session/a')],
    'a key without a deadline': [put('cache/a', 'v')],
    'a key that ends soon, as a lock does': [entry('all/a', 'v', 300_000), IF_ABSENT],
    'an increment': [{ kind: 'increment', key: 'all/a', by: 1n }],
    'a page': [put(pageKeyOf('all/a', pageIdOf('v')), 'v')],
    'a value beyond the bound of the queue': [entry('cache/a', 'v'.repeat(5 << 20))],
  };
  for (const [name, args] of Object.entries(ORDINARY)) {
    it(`do not include ${name}`, async () => {
      expect(await ackOf(...args)).to.equal(1);
    });
  }

  it('do not include a root, which is refused if its pages are missing', async () => {
    const root = formatPageIndex({ entries: [[pageIdOf('v')]], height: 1 });
    expect(await ackOf(put('all/a', root)).catch(({ code }: { code: string }) => code)).to.equal(
      'damages-collection',
    );
  });

  it('do not include an overwrite, a second creation, or a write whose condition needs the key', async () => {
    expect(await ackOf(entry('cache/a', 'first'), IF_ABSENT)).to.equal('memory');
    expect(await ackOf(entry('cache/a', 'second'), IF_ABSENT)).to.equal('precondition-failed');
    expect(await ackOf(entry('cache/a', 'third'))).to.equal(1);
    expect(await ackOf(entry('cache/b'), { ifMatch: '*' })).to.equal('precondition-failed');
  });

  it('do not include a batch with any other write', async () => {
    const ackOfBatch = async (...operations: RequestedOperation[]): Promise<unknown> => {
      const writes = operations.map((operation): BatchWrite => ({ operation, condition: {} }));
      const result = await cluster.clock.until(executeBatch(primary.node.writes, writes, ASKING));
      return result.outcome === 'written' && result.ack;
    };
    expect(await ackOfBatch(entry('cache/a'), entry('cache/b'))).to.equal('memory');
    expect(await ackOfBatch(entry('cache/c'), del('cache/d'))).to.equal(1);
  });

  it('wait while the replica lacks the delete of their key, because a failover would bring the old value back', async () => {
    await ackOf(entry('cache/a', 'old'), {}, {});
    cluster.network.partition(primary.url, replica.url);
    await ackOf(del('cache/a'), {}, { ack: 'local' });
    const writing = send(entry('cache/a', 'new'));
    await cluster.clock.advance(50);
    cluster.heal();
    expect(await cluster.clock.until(writing)).to.include({ ack: 1 });
  });

  it('keep to ackMinimum, and end with a reload that drops the suffix', async () => {
    configure({ ackMinimum: 'local' });
    expect(await ackOf(entry('cache/a'))).to.equal(1);
    configure({ bounds: boundsIn(['cache/=1GiB']) });
    expect(await ackOf(entry('cache/b'))).to.equal(1);
  });

  it('are not answered by a primary that may have been replaced', async () => {
    cluster.isolate(primary);
    await cluster.until(() => replica.node.role === 'primary');
    const outcome = await ackOf(entry('cache/a')).catch(() => 'refused');
    expect(outcome).to.equal('refused');
    cluster.heal();
  });

  it('are not repeated by a retry that comes after a delete', async () => {
    const request = { requestId: 'a'.repeat(32), fingerprint: '1'.repeat(16) };
    const attempt = () => executeSingle(primary.node.writes, entry('cache/a'), {}, ASKING, request);
    expect(await attempt()).to.include({ ack: 'memory' });
    await ackOf(del('cache/a'));
    expect(await cluster.clock.until(attempt())).to.include({ isReplayed: true });
    expect(valueAt(primary, 'cache/a')).to.equal(undefined);
  });

  it('are synced at once for a read of their key or prefix, and stay queued during other reads', async () => {
    const { fills } = primary.node;
    await send(entry('cache/a'));
    expect(fills.untilShown({ keys: ['cache/b'] }, true)).to.equal(undefined);
    expect(fills.untilShown({ prefix: 'all/' }, true)).to.equal(undefined);
    const startMs = cluster.clock.monotonicMs();
    await cluster.clock.until(fills.untilShown({ prefix: 'ca' }, false)!);
    expect(cluster.clock.monotonicMs() - startMs).to.be.below(20);
    expect(valueAt(primary, 'cache/a')).to.equal('v');
    expect(fills.untilShown({ keys: ['cache/a'] }, true)).to.equal(undefined);
  });

  for (const [name, keys] of [
    ['their key', ['cache/a']],
    ['very many keys', Array.from({ length: 500 }, (_, index) => `cache/${index === 499 ? 'a' : index}`)],
  ] as const) {
    it(`are shown by a replica that has asked the primary about ${name}`, async () => {
      await send(entry('cache/a'));
      await cluster.clock.until(replica.node.fills.untilShown({ keys }, true)!);
      expect(valueAt(replica, 'cache/a')).to.equal('v');
    });
  }

  it('make a replica ask only about keys under an async bound, and only if the read wants that', () => {
    const { fills } = replica.node;
    expect(fills.untilShown({ keys: ['session/a', 'synced/a'] }, true)).to.equal(undefined);
    expect(fills.untilShown({ prefix: 'synced/' }, true)).to.equal(undefined);
    expect(fills.untilShown({ keys: ['cache/a'] }, false)).to.equal(undefined);
  });

  it('hold up a read at a replica for less than a second, if the primary does not answer', async () => {
    cluster.network.partition(primary.url, replica.url);
    const startMs = cluster.clock.monotonicMs();
    const read = cluster.clock.until(replica.node.fills.untilShown({ keys: ['cache/a'] }, true)!);
    expect(await read.catch(({ code }: { code: string }) => code)).to.equal('not-in-step');
    expect(cluster.clock.monotonicMs() - startMs).to.be.below(1_000);
    cluster.heal();
  });

  it('are not reported as missing by a replica while a live primary is slow to sync them', async () => {
    primarySyncMs = 1_500;
    expect(await send(entry('cache/a'))).to.include({ ack: 'memory' });
    const read = () => cluster.clock.until(replica.node.fills.untilShown({ keys: ['cache/a'] }, true)!);
    expect(await read().catch(({ code }: { code: string }) => code)).to.equal('not-in-step');
    primarySyncMs = 0;
    await read();
    expect(valueAt(replica, 'cache/a')).to.equal('v');
  });

  const BROKEN_CALLS: Readonly<Record<string, Fault>> = {
    'is refused a connection': { refuse: true },
    'arrives damaged': { requestBody: { flipByte: 12 } },
    'gets a damaged answer': { responseBody: { flipByte: 12 } },
  };
  for (const [name, fault] of Object.entries(BROKEN_CALLS)) {
    it(`are not reported as missing by a replica whose request to a live primary ${name}`, async () => {
      cluster.network.faultOf = ({ target }) => (target === FILLS_PATH ? fault : undefined);
      expect(await send(entry('cache/a'))).to.include({ ack: 'memory' });
      const read = cluster.clock.until(replica.node.fills.untilShown({ keys: ['cache/a'] }, true)!);
      expect(await read.catch(({ code }: { code: string }) => code)).to.equal('not-in-step');
    });
  }

  for (const status of [404, 503]) {
    it(`make a replica refuse a read if a proxy answers its request with ${status}`, async () => {
      const handler = cluster.handlerOf(primary.node);
      cluster.network.lead(replica.url, primary.url, 'http://proxy');
      cluster.network.listen('http://proxy', async (request) =>
        request.target === FILLS_PATH ? { status, headers: {}, body: bodyOf() } : handler(request),
      );
      const read = cluster.clock.until(replica.node.fills.untilShown({ keys: ['cache/a'] }, true)!);
      expect(await read.catch(({ code }: { code: string }) => code)).to.equal('not-in-step');
    });
  }

  it('are not reported as missing by a replica whose primary is gone, and may return with them', async () => {
    primary.kill();
    for (const pauseMs of [0, 700]) {
      await cluster.clock.advance(pauseMs);
      const read = cluster.clock.until(replica.node.fills.untilShown({ keys: ['cache/a'] }, true)!);
      expect(await read.catch(({ code }: { code: string }) => code)).to.equal('not-in-step');
    }
    expect(replica.node.fills.untilShown({ keys: ['other'] }, true)).to.equal(undefined);
  });

  it('are found by a range delete', async () => {
    await send(entry('cache/a'));
    const deleting = async (): Promise<void> => {
      for await (const _ of primary.node.writes.deleteKeys({ prefix: 'cache/' }));
    };
    await cluster.clock.until(deleting());
    await cluster.clock.advance(100);
    expect(valueAt(primary, 'cache/a')).to.equal(undefined);
  });

  it('are taken back by an undo', async () => {
    const to = at(primary.node.reads.visiblePosition());
    await send(entry('cache/a'));
    const { signal } = new AbortController();
    const request = { range: {}, to, until: undefined, isDryRun: false, durability: {}, signal };
    await cluster.clock.until(primary.node.past.undo(request, async () => {}));
    await cluster.clock.advance(100);
    expect(valueAt(primary, 'cache/a')).to.equal(undefined);
  });

  it('survive a handover and a stop', async () => {
    await send(entry('cache/a'));
    expect(await promote(cluster, replica)).to.include({ type: 'promoted' });
    expect(valueAt(replica, 'cache/a')).to.equal('v');
    await cluster.untilHealed(primary, replica);
    expect(await executeSingle(replica.node.writes, entry('cache/b'), {}, ASKING)).to.include({
      ack: 'memory',
    });
    await replica.stop();
    await replica.start();
    await cluster.untilHealed(primary, replica);
    expect(valueAt(replica, 'cache/b')).to.equal('v');
  });
});
