import { expect } from 'chai';
import { isShiplogError } from '../../../lib/base/errors.ts';
import type { WriteDurability } from '../../../lib/services/write-api.ts';
import type { WriteService } from '../../../lib/services/write-service.ts';
import type { AckLevel } from '../../../lib/protocol/ack-level.ts';
import { executeSingle } from '../../support/execute.ts';
import { type Machine, MemoryCluster } from '../../support/memory-cluster.ts';
import { ArbitratedCluster } from '../auto-failover/arbitrated-cluster.ts';

type Call = (writes: WriteService, durability: WriteDurability) => Promise<unknown>;

const PUT = { kind: 'put', key: 'text', value: 'text' } as const;
const DELETE = { kind: 'delete', key: 'missing' } as const;
const deleteMissing: Call = (writes, durability) => executeSingle(writes, DELETE, {}, durability);

const CALLS: Record<string, Call> = {
  'a delete of a missing key': deleteMissing,
  'a failed condition': (writes, durability) => executeSingle(writes, PUT, { ifNoneMatch: '*' }, durability),
  'a refused increment': (writes, durability) =>
    executeSingle(writes, { kind: 'increment', key: 'text', by: 1n }, {}, durability).catch(
      (error: unknown) => {
        if (isShiplogError(error, 'ack-timeout')) throw error;
      },
    ),
  'an empty batch': (writes, durability) =>
    new Promise((onResult, onFailed) =>
      writes.execute({
        kind: 'batch',
        writes: [{ operation: DELETE, condition: {} }],
        durability,
        onResult,
        onFailed,
      }),
    ),
  'an empty range delete': async (writes, durability) => {
    for await (const { deleted } of writes.deleteKeys({ prefix: 'missing' }, durability)) {
      expect(deleted).to.equal(0);
    }
  },
};

describe('an answer that writes nothing', () => {
  let cluster: MemoryCluster;
  afterEach(() => cluster.stopAll());

  async function startCluster(count: 2 | 3): Promise<[Machine, Machine, Machine]> {
    cluster = new MemoryCluster();
    const a = cluster.machine('a');
    const [b, c] = [cluster.machine('b', { follow: a.url }), cluster.machine('c', { follow: a.url })];
    for (const machine of [a, b, c].slice(0, count)) await machine.start();
    await cluster.clock.advance(2_000);
    await cluster.clock.until(executeSingle(a.node.writes, PUT, {}, { ack: count - 1 }));
    return [a, b, c];
  }

  function outcomeOf(machine: Machine, ack: AckLevel, call = deleteMissing): Promise<string> {
    return cluster.clock.until(asking(machine, ack, call));
  }

  for (const [name, call] of Object.entries(CALLS)) {
    it(`needs a replica that still follows: ${name}`, async () => {
      const [a, b] = await startCluster(2);
      expect(await outcomeOf(a, 1, call)).to.equal('answered');
      cluster.network.partition(a.url, b.url);
      expect(await outcomeOf(a, 1, call)).to.equal('ack-timeout');
      expect(await outcomeOf(a, 'local', call)).to.equal('answered');
    });
  }

  it('needs as many replicas as its level says', async () => {
    const [a, , c] = await startCluster(3);
    cluster.network.partition(a.url, c.url);
    expect(await outcomeOf(a, 1)).to.equal('answered');
    expect(await outcomeOf(a, 2)).to.equal('ack-timeout');
    expect(await outcomeOf(a, 'all')).to.equal('ack-timeout');
  });

  it('does not count a confirmation that was sent before the request arrived', async () => {
    const [a, b] = await startCluster(2);
    cluster.network.partitionOneWay(b.url, a.url);
    const first = asking(a, 1);
    await cluster.clock.advance(20);
    const second = asking(a, 1);
    await cluster.clock.advance(20);
    cluster.network.heal();
    cluster.network.partitionOneWay(a.url, b.url);
    expect(await cluster.clock.until(Promise.all([first, second]))).to.deep.equal([
      'answered',
      'ack-timeout',
    ]);
  });

  it('is given once the replica has connected again', async () => {
    const [a] = await startCluster(2);
    cluster.network.cut();
    expect(await cluster.clock.until(deleteMissing(a.node.writes, { ack: 1 }))).to.include({
      outcome: 'absent',
    });
  });

  it('fails when its node stops', async () => {
    const [a, b] = await startCluster(2);
    cluster.network.partition(a.url, b.url);
    const waiting = deleteMissing(a.node.writes, { ack: 1, timeoutMs: 60_000 }).catch(String);
    await cluster.clock.advance(20);
    await a.stop();
    expect(await waiting).to.contain('this node is stopping');
  });

  for (const ack of ['step', 1] as const) {
    it(`asks no replica at ack=${ack} with an arbiter, until the leases end, even if no timer has noticed`, async () => {
      const { a, b, cluster: arbitrated } = await ArbitratedCluster.of(2);
      cluster = arbitrated;
      cluster.network.partition(a.url, b.url);
      expect(await outcomeOf(a, ack)).to.equal('answered');
      cluster.clock.suspend(5_000);
      expect(await outcomeOf(a, ack)).to.equal('ack-timeout');
    });
  }
});

/** Resolves with `answered`, or with the code of the error. */
function asking(machine: Machine, ack: AckLevel, call = deleteMissing): Promise<string> {
  return call(machine.node.writes, { ack, timeoutMs: 100 }).then(
    () => 'answered',
    (error: unknown) => (isShiplogError(error) ? error.code : String(error)),
  );
}
