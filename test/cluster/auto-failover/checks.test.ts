import { expect } from 'chai';
import type { CheckFailure } from '../../../lib/protocol/check-document.ts';
import { checkOf, untilVerdict } from '../../node/checks/verdicts.ts';
import { promote } from '../promotion/three-nodes.ts';
import { ArbitratedCluster, reasonsOf } from './arbitrated-cluster.ts';

const NONCE = 'a'.repeat(32);

describe('the checks of automatic failover', () => {
  it("notice that the arbiter refuses a replica's writes, and that it takes them again", async () => {
    const { cluster, a, b } = await ArbitratedCluster.of(2);
    cluster.arbiter.faults.set('b', 'read-only');
    expect(await untilVerdict(cluster, b, 'arbiter', 'failed')).to.include('the arbiter is full');
    expect(reasonsOf(b)).to.include('the arbiter is full');
    expect(await untilVerdict(cluster, a, 'failover', 'failed')).to.equal("b can't write to the arbiter");
    cluster.heal();
    await untilVerdict(cluster, b, 'arbiter', 'ok');
    await untilVerdict(cluster, a, 'failover', 'ok');
  });

  it('fail only once the arbiter has been down for a while', async () => {
    const { cluster, a } = await ArbitratedCluster.of(2);
    cluster.arbiter.fault = 'refusing';
    await cluster.clock.advance(5_000);
    expect(checkOf(a, 'arbiter')).to.include({ verdict: 'unknown' });
    await cluster.clock.advance(15_000);
    expect(checkOf(a, 'arbiter')).to.include({ verdict: 'failed' });
    cluster.heal();
    await untilVerdict(cluster, a, 'arbiter', 'ok');
  });

  it('leave a new challenge alone, and keep an old one or an objection as they write', async () => {
    const { cluster } = await ArbitratedCluster.of(2);
    const { arbiter, clock } = cluster;
    const challenge = {
      kind: 'challenge',
      nonce: NONCE,
      clusterId: NONCE,
      name: 'x',
      epochNumber: 1,
      endLsn: 7,
    };
    await clock.advance(18_000);
    arbiter.probe = { text: JSON.stringify(challenge), version: '100' };
    await clock.advance(14_000);
    expect(arbiter.probe.version).to.equal('100');
    await cluster.until(() => arbiter.probe!.version === '102');
    expect(JSON.parse(arbiter.probe.text)).to.include(challenge);

    const objection = { kind: 'objection', nonce: NONCE, reason: 'b has more of the log' };
    arbiter.probe = { text: JSON.stringify(objection), version: '200' };
    await cluster.until(() => arbiter.probe!.version !== '200');
    expect(JSON.parse(arbiter.probe.text)).to.include(objection);
  });

  it('write once in 25 s, and take lost races neither as failure nor as proof', async () => {
    const cluster = new ArbitratedCluster();
    const arbiter = cluster.arbiter.connect('a', cluster.clock);
    const a = cluster.member('a', { arbiter });
    await a.start();
    await untilVerdict(cluster, a, 'arbiter', 'ok');
    const before = Number(cluster.arbiter.probe!.version);
    await cluster.clock.advance(60_000);
    expect(Number(cluster.arbiter.probe!.version) - before).to.equal(2);
    arbiter.probe.compareAndSwap = async () => ({ kind: 'conflict' });
    await cluster.clock.advance(70_000);
    expect(checkOf(a, 'arbiter')).to.include({ verdict: 'unknown' });
  });

  it('pass on what fails on the witness, while it shows its checks', async () => {
    const cluster = new ArbitratedCluster();
    let failures: CheckFailure[] | undefined = [{ cause: 'the certificate ends', remedy: 'renew it' }];
    const arbiter = { ...cluster.arbiter.connect('a', cluster.clock), failedChecks: async () => failures };
    const a = cluster.member('a', { arbiter });
    await a.start();
    expect(await untilVerdict(cluster, a, 'witness', 'failed')).to.equal(
      'on the witness, the certificate ends',
    );
    failures = [];
    await untilVerdict(cluster, a, 'witness', 'ok');
    failures = undefined;
    await cluster.until(() => checkOf(a, 'witness') === undefined);
  });

  it('never fail through a switchover, a failover and a restart of all nodes', async () => {
    const { cluster, a, b } = await ArbitratedCluster.of(2);
    const untilAllHold = (): Promise<void> =>
      cluster.until(() => {
        const checks = [a, b].flatMap(({ node }) => node.report.status().checks);
        expect(checks.filter(({ verdict }) => verdict === 'failed')).to.deep.equal([]);
        return checks.every(({ verdict }) => verdict === 'ok');
      });
    await promote(cluster, b);
    await untilAllHold();
    expect(cluster.primaries).to.deep.equal(['b']);
    b.kill();
    await cluster.untilWritesAreBack(a);
    await b.start();
    await untilAllHold();
    for (const machine of [a, b]) machine.kill();
    for (const machine of [a, b]) await machine.start();
    await untilAllHold();
  });
});
