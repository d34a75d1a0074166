import { expect } from 'chai';
import { ShiplogError } from '../../../lib/base/errors.ts';
import { executeBatch } from '../../../lib/services/write-api.ts';
import { typeMarkOf } from '../../../lib/protocol/collection-mark.ts';
import { boundsIn } from '../../../lib/config/eviction-option.ts';
import { put } from '../../support/log-writer.ts';
import { type Machine, MemoryCluster } from '../../support/memory-cluster.ts';
import { engineOf } from '../../services/past/undo-pair.ts';
import { onlyDeletes } from '../../support/only-deletes.ts';

const LIVE = {
  readyLagMs: 5_000,
  forwardTimeoutMs: 5_000,
  queueBytesMax: 1_000_000,
  ackDefault: 'local',
  ackMinimum: 'memory',
  bounds: boundsIn(['cache/=1GiB,all,async']),
  quotas: [{ name: 'team', prefixes: ['cache/'], quotaBytes: 20 }],
} as const;

describe('a write that could be a fill', () => {
  let cluster: MemoryCluster;
  let primary: Machine;

  beforeEach(async () => {
    ({ cluster, primary } = await MemoryCluster.pair({ live: LIVE }));
  });
  afterEach(() => cluster.stopAll());

  /** Returns the ack level of the write, or the code of its refusal. */
  function answerTo(key: string, quotaName?: string, value = 'v'.repeat(20)): Promise<unknown> {
    const writes = [{ operation: put(key, value), condition: {} }];
    return cluster.clock.until(
      executeBatch(primary.node.writes, writes, { mayFill: true }, { quotaName }).then(
        (result) => (result.outcome === 'written' ? result.ack : result.outcome),
        (error: unknown) => (error as ShiplogError).code,
      ),
    );
  }

  it('is refused, and not acknowledged early, if its quota is used up', async () => {
    expect(await answerTo('cache/a', 'team')).to.equal('memory');
    await cluster.clock.advance(2_000);
    expect(await answerTo('cache/b', 'team')).to.equal('quota-exceeded');
  });

  it('is refused, and not acknowledged early, if it creates a list', async () => {
    expect(await answerTo('cache/a', undefined, `${typeMarkOf('list')}[\n"job"\n]}`)).to.equal(
      'evictable-queue',
    );
  });

  it('is refused, and not acknowledged early, once the primary knows that its disk is full', async () => {
    expect(await answerTo('cache/a')).to.equal('memory');
    await cluster.clock.advance(2_000);
    const refusal = new ShiplogError('disk-full', 'the rest of the disk is left for deletes');
    engineOf(primary).diskReserve.shortage = () => onlyDeletes(refusal);
    expect(await answerTo('outside/a')).to.equal('disk-full');
    expect(await answerTo('cache/b')).to.equal('disk-full');
  });
});
