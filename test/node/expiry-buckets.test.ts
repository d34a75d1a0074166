import { expect } from 'chai';
import { restore, stub } from 'sinon';
import { MIB } from '../../lib/base/limits.ts';
import { engineOf } from '../services/past/undo-pair.ts';
import { executeSingle } from '../support/execute.ts';
import { type Machine, MemoryCluster, handlerOf } from '../support/memory-cluster.ts';

describe('a new cluster', () => {
  let cluster: MemoryCluster;
  let a: Machine;
  let b: Machine;

  async function start(replicaLevel: string): Promise<void> {
    cluster = new MemoryCluster(1, (node) => (request) => {
      return handlerOf(node)({
        ...request,
        headers: { ...request.headers, 'shiplog-write-level': replicaLevel },
      });
    });
    a = cluster.machine('a');
    await a.start();
    b = cluster.machine('b', { follow: a.url });
    await b.start();
  }
  afterEach(async () => {
    restore();
    await cluster.stopAll();
  });

  async function levelsAfterSet(ttlMs?: number): Promise<number[]> {
    const put = { kind: 'put', key: 'k', value: 'v' } as const;
    const operation = ttlMs === undefined ? put : ({ ...put, kind: 'timed-put', expiry: { ttlMs } } as const);
    await cluster.clock.until(executeSingle(a.node.writes, operation, {}));
    await cluster.clock.advance(5_000);
    return [a, b].map((machine) => engineOf(machine).table.writeLevel);
  }

  const growTable = (): unknown => stub(engineOf(a).store, 'sizeBytes').returns(16 * MIB);

  it('begins the format of expiry buckets once its table has grown', async () => {
    await start('13');
    expect(await levelsAfterSet(60_000)).to.deep.equal([2, 2]);
    growTable();
    expect(await levelsAfterSet(60_000)).to.deep.equal([13, 13]);
  });

  it('keeps its format while no key has had a TTL', async () => {
    await start('13');
    growTable();
    expect(await levelsAfterSet()).to.deep.equal([1, 1]);
  });

  it('keeps its format while a member runs release 1.0', async () => {
    await start('11');
    growTable();
    expect(await levelsAfterSet(60_000)).to.deep.equal([2, 2]);
  });
});
