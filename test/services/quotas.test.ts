import { expect } from 'chai';
import type { ShiplogError } from '../../lib/base/errors.ts';
import { type SingleWrite, executeBatch } from '../../lib/services/write-api.ts';
import { quotasOf } from '../../lib/protocol/quota.ts';
import type { RequestedOperation } from '../../lib/protocol/requested-operation.ts';
import { del, put } from '../support/log-writer.ts';
import { type Machine, MemoryCluster } from '../support/memory-cluster.ts';

const LIVE = {
  readyLagMs: 5_000,
  forwardTimeoutMs: 5_000,
  queueBytesMax: 1_000_000,
  ackDefault: 'local',
  ackMinimum: 'memory',
  quotas: [{ name: 'team', prefixes: ['a/', 'b/'], quotaBytes: 20 }],
} as const;
const REFUSED = 'quota-exceeded';

describe('a quota that is used up', () => {
  let cluster: MemoryCluster;
  let primary: Machine;

  const outcomeOf = (writing: Promise<{ readonly outcome: string }>): Promise<string> =>
    cluster.clock.until(
      writing.then(
        ({ outcome }) => outcome,
        (error: unknown) => (error as ShiplogError).code,
      ),
    );
  const write = (operation: RequestedOperation, more: Partial<SingleWrite> = {}): Promise<string> => {
    const single = {
      kind: 'single',
      operation,
      condition: {},
      durability: {},
      quotaName: 'team',
      ...more,
    } as const;
    return outcomeOf(
      new Promise((onResult, onFailed) => primary.node.writes.execute({ ...single, onResult, onFailed })),
    );
  };
  const batch = (...operations: RequestedOperation[]): Promise<string> => {
    const writes = operations.map((operation) => ({ operation, condition: {} }));
    return outcomeOf(executeBatch(primary.node.writes, writes, {}, { quotaName: 'team' }));
  };

  beforeEach(async () => {
    ({ cluster, primary } = await MemoryCluster.pair({ live: LIVE }));
    await batch(put('a/1', '1234567'), put('b/1', '1234567'));
    await cluster.clock.advance(2_000);
  });
  afterEach(() => cluster.stopAll());

  it('refuses new keys and longer values at every ack level', async () => {
    for (const ack of ['memory', 'local', 1] as const) {
      expect(await write(put('a/2', ''), { durability: { ack } })).to.equal(REFUSED);
      expect(await write(put('a/1', '123456é'), { durability: { ack } })).to.equal(REFUSED);
    }
    expect([primary.get('a/1'), primary.get('a/2')]).to.deep.equal(['1234567', undefined]);
    expect(primary.node.report.status().quotas[0]).to.include({ usedBytes: 20, refusals: 6 });
  });

  it('lets writes pass that add nothing, and those of other tokens', async () => {
    expect(await write(put('a/1', '7654321'))).to.equal('written');
    expect(await batch(del('a/1'), put('a/2', '1234567'))).to.equal('written');
    expect(await write(put('a/3', ''), { quotaName: undefined })).to.equal('written');
  });

  it('gives a batch no credit for a repeated delete or a check', async () => {
    expect(await batch(del('a/1'), del('a/1'), put('a/2', '12345678'))).to.equal(REFUSED);
    expect(await batch({ kind: 'check', key: 'a/1' }, put('a/2', ''))).to.equal(REFUSED);
  });

  it('comes second to a condition that fails', async () => {
    expect(await write(put('a/2', ''), { condition: { ifMatch: '*' } })).to.equal('precondition-failed');
  });

  for (const freeing of [del('a/1'), { kind: 'touch', key: 'a/1', expiry: { ttlMs: 1 } } as const]) {
    it(`has room again after a ${freeing.kind} has ended a key`, async () => {
      expect(await write(freeing)).to.equal('written');
      await cluster.clock.advance(4_000);
      expect(await write(put('a/2', ''))).to.equal('written');
    });
  }

  it('outlasts a restart, and ends when it is removed', async () => {
    await primary.stop();
    await primary.start();
    expect(await write(put('a/2', ''))).to.equal(REFUSED);
    primary.node.reconfigure({ ...LIVE, quotas: [] });
    expect(await write(put('a/2', ''))).to.equal('written');
  });
});

describe('tokens of one name', () => {
  it('share their last quota, which counts no key twice', () => {
    const token = { scope: 'client-write', secret: '', name: 'team' } as const;
    const quotas = quotasOf([
      { ...token, prefixes: ['a/b/', 'c/'], quotaBytes: 2 },
      { ...token, prefixes: ['a/', 'c/'], quotaBytes: 1 },
      token,
    ]);
    expect(quotas).to.deep.equal([{ name: 'team', prefixes: ['c/', 'a/'], quotaBytes: 1 }]);
  });
});
