import { expect } from 'chai';
import type { RowCache } from '../../../../lib/storage/table/cache/row-cache.ts';
import { promote, promotionEvents, threeNodes } from '../../../cluster/promotion/three-nodes.ts';
import { type Machine, MemoryCluster, handlerOf } from '../../../support/memory-cluster.ts';

/** A replica may take this long to say that its table is wrong. */
const THREE_HEARTBEATS_MS = 3_000;

describe('a table that is watched', () => {
  it('is found sound on both nodes, under steady writes too', async () => {
    const { cluster, primary, replica } = await MemoryCluster.pair();
    expect(verdictOf(replica), 'nothing was compared yet').to.equal('unchecked');
    for (let round = 0; round < 60; round += 1) {
      await primary.fill(7, `round${round}-`);
      await cluster.clock.advance(130);
      expect(verdictOf(replica)).to.be.oneOf(round < 20 ? ['unchecked', 'sound'] : ['sound']);
    }
    const { table, positions } = replica.node.report.status();
    expect(lsnOf(positions.visible) - lsnOf(table.position!), 'compared a moment ago').to.be.below(200);
    await cluster.clock.untilTrue(() => primary.node.report.status().followers[0]?.table.verdict === 'sound');
    await cluster.clock.advance(65_000);
    expect(verdictOf(primary), 'it has read its own table twice').to.equal('sound');
    await cluster.stopAll();
  });

  it('is reported within three heartbeats where a replica applies a wrong value, and can be replaced', async () => {
    const { cluster, primary, replica } = await MemoryCluster.pair();
    await damage(cluster, primary, replica);
    expect(replica.get('key7'), 'the cache has what the log says').to.equal('right');
    (replica.node.reads.hotReads()!.rows as RowCache).clear();
    expect(replica.get('key7')).to.equal('righ?');
    const { table, positions } = replica.node.report.status();
    expect(table).to.include({
      verdict: 'damaged',
      position: positions.visible,
      reason: "its rows differ from the primary's",
    });
    expect(replica.node.report.readiness().ok, 'it is reported, and goes on').to.equal(true);
    expect(verdictOf(primary)).not.to.equal('damaged');

    await cluster.clock.until(replica.node.admin.rejoin());
    await cluster.clock.untilTrue(() => replica.node.report.health().ok);
    expect(replica.get('key7')).to.equal('right');
    await cluster.clock.untilTrue(() => verdictOf(replica) === 'sound');
    expect(await replica.disk.list('/data/node'), 'what it was is kept').to.include.members([
      'gen-000001',
      'gen-000002',
    ]);
    await cluster.stopAll();
  });

  it('is not replaced in the middle of a switchover', async () => {
    const cluster = new MemoryCluster();
    const primary = cluster.machine('primary');
    await primary.start();
    let rejoining: Promise<unknown> | undefined;
    let isPromoted = false;
    const replica = cluster.machine(
      'replica',
      { follow: primary.url },
      {
        // Its first step.
        intercept: ({ path }) => {
          if (isPromoted && path.includes('promises.json')) {
            rejoining ??= replica.node.admin.rejoin().catch((error: unknown) => error);
          }
          return undefined;
        },
      },
    );
    await replica.start();
    await damage(cluster, primary, replica);
    isPromoted = true;
    expect(await promote(cluster, replica)).to.include({ type: 'promoted', kind: 'switchover' });
    expect(await cluster.clock.until(rejoining!)).to.include({ code: 'promotion-under-way' });
    await cluster.stopAll();
  });

  it('is replaced by one snapshot, also under steady writes', async () => {
    let snapshots = 0;
    const cluster = new MemoryCluster(1, (node) => async (request) => {
      const response = await handlerOf(node)(request);
      if (request.method === 'GET' && request.target.startsWith('/snapshot') && response.status === 200) {
        snapshots += 1;
      }
      return response;
    });
    const primary = cluster.machine('primary');
    await primary.start();
    const replica = cluster.machine('replica', { follow: primary.url });
    await replica.start();
    await damage(cluster, primary, replica);
    const write = async (): Promise<void> => {
      await primary.fill(1, `k${cluster.clock.monotonicMs()}-`);
      await cluster.clock.advance(50);
    };
    for (let count = 0; count < 200; count += 1) await write();
    snapshots = 0;
    const rejoined = replica.node.admin.rejoin();
    do await write();
    while (!replica.node.report.health().ok);
    await rejoined;
    expect(replica.get('key7')).to.equal('right');
    expect(snapshots).to.equal(1);
    await cluster.stopAll();
  });

  it('is not replaced while the primary is away: it may be the only one that is left', async () => {
    const { cluster, primary, replica } = await MemoryCluster.pair();
    await damage(cluster, primary, replica);
    primary.crash();
    await cluster.clock.advance(15_000);
    expect(
      await cluster.clock.until(replica.node.admin.rejoin().catch((error: unknown) => error)),
    ).to.include({
      code: 'no-primary',
    });
    await cluster.clock.advance(15_000);
    expect(replica.node.report.health().ok).to.equal(true);
    expect(await promote(cluster, replica, { force: true, acceptLoss: 'unknown' })).to.include({
      type: 'promoted',
    });
    await cluster.stopAll();
  });

  it('is named by the plan of its promotion: it would be the one that counts', async () => {
    const { cluster, primary, replica } = await MemoryCluster.pair();
    await damage(cluster, primary, replica);
    const [event] = await cluster.clock.until(promotionEvents(replica, { isDryRun: true }));
    expect(event)
      .to.have.nested.property('plan.warnings[0]')
      .that.matches(
        /^the table of replica is damaged: .* Once it is the primary, all others are compared with it/,
      );
    await cluster.stopAll();
  });

  it('is soon reported as sound on a new primary if the damage was on the former one', async () => {
    const { cluster, a, b, c } = await threeNodes();
    await damage(cluster, a, a, [b, c]);
    expect(await promote(cluster, b)).to.include({ type: 'promoted', kind: 'switchover' });
    for (let round = 0; round < 100; round += 1) {
      await b.fill(3, `round${round}-`);
      await cluster.clock.advance(1_300);
    }
    expect([a, b, c].map(verdictOf), 'held against the new one').to.deep.equal(['damaged', 'sound', 'sound']);
    expect(b.node.report.status().table.reason).to.equal(null);
    await cluster.stopAll();
  });

  it('is not replaced where nothing is wrong with it', async () => {
    const { cluster, replica } = await MemoryCluster.pair();
    expect(await replica.node.admin.rejoin().catch((error: unknown) => error)).to.include({
      code: 'bad-request',
    });
    await cluster.stopAll();
  });

  it('is not scanned if scrubbing is off, and is then not reported as sound', async () => {
    const { cluster, primary, replica } = await MemoryCluster.pair({ scrubIntervalMs: 0 });
    await primary.fill(30);
    await cluster.clock.advance(600_000);
    expect([verdictOf(primary), verdictOf(replica)]).to.deep.equal(['unchecked', 'unchecked']);
    await cluster.stopAll();
  });
});

/**
 * The store of `wrong` writes the last byte of one value wrongly; log and LSN are right. Returns once those
 * who see it say so.
 */
async function damage(
  cluster: MemoryCluster,
  primary: Machine,
  wrong: Machine,
  noticing: readonly Machine[] = [wrong],
): Promise<void> {
  await primary.fill(30);
  await cluster.clock.untilTrue(() => noticing.every((machine) => verdictOf(machine) === 'sound'));
  const store = wrong.stores.last!;
  const apply = store.apply.bind(store);
  store.apply = (batches) =>
    apply(
      batches.map((batch) => ({
        ...batch,
        payload: Buffer.concat([batch.payload.subarray(0, -1), Buffer.from('?')]),
      })),
    );
  await cluster.clock.until(primary.put('key7', 'right'));
  const endMs = cluster.clock.monotonicMs() + THREE_HEARTBEATS_MS;
  await cluster.clock.untilTrue(() =>
    noticing.every((machine) =>
      primary.node.report
        .status()
        .followers.some(({ name, table }) => name === machine.name && table.verdict === 'damaged'),
    ),
  );
  expect(cluster.clock.monotonicMs()).to.be.at.most(endMs);
  store.apply = apply;
}

function verdictOf(machine: Machine): string {
  return machine.node.report.status().table.verdict;
}

function lsnOf(position: string): number {
  return Number(position.split('-')[1]);
}
