import { expect } from 'chai';

import { isShiplogError } from '../../../lib/base/errors.ts';
import { WriteChannel } from '../../../lib/cluster/forwarding/write-channel.ts';
import { executeBy } from '../../support/execute-by.ts';
import { FakeClock } from '../../support/fake-clock.ts';
import { type Forwarded, forwardBy } from '../../support/forward.ts';
import { MemoryCluster, type Machine, handlerOf } from '../../support/memory-cluster.ts';
import type { ExchangeInfo } from '../../support/memory-transport.ts';
import { settled } from '../../support/until.ts';

function set(replica: Machine, key: string, value = key): Promise<Forwarded> {
  return forwardBy(replica.node, 'http://primary', {
    method: 'POST',
    target: `/set/${key}`,
    headers: {},
    body: Buffer.from(value),
  });
}

/** What became of it: a status, or the code of an error. */
function outcomeOf(forwarded: Promise<Forwarded>): Promise<string> {
  return forwarded.then(
    (answer) => (answer === 'local' ? answer : String(answer.status)),
    (error: unknown) => (isShiplogError(error) ? error.code : String(error)),
  );
}

/** A pair whose replica has its lasting connection. */
async function connectedPair(): Promise<{
  cluster: MemoryCluster;
  primary: Machine;
  replica: Machine;
  exchanges: ExchangeInfo[];
}> {
  const pair = await MemoryCluster.pair();
  const exchanges: ExchangeInfo[] = [];
  pair.cluster.network.faultOf = (exchange) => void exchanges.push(exchange);
  await pair.cluster.clock.until(set(pair.replica, 'first'));
  await pair.cluster.clock.advance(100);
  exchanges.length = 0;
  return { ...pair, exchanges };
}

describe('the writes that a replica forwards', () => {
  it('share one connection, and are shown when they are answered', async () => {
    const { cluster, replica, exchanges } = await connectedPair();
    const writes = Array.from({ length: 100 }, async (_, index) => {
      expect(await outcomeOf(set(replica, `k${index}`))).to.equal('200');
      expect(replica.get(`k${index}`)).to.equal(`k${index}`);
    });
    await cluster.clock.until(Promise.all(writes));
    expect(exchanges).to.deep.equal([]);
    await cluster.stopAll();
  });

  it('release their connection after an idle period', async () => {
    const { cluster, primary, replica, exchanges } = await connectedPair();
    const channels = (): number =>
      cluster.network.live.filter(({ target }) => target === '/peer/writes').length;
    await cluster.clock.advance(50_000);
    expect(channels()).to.equal(1);
    await cluster.clock.advance(15_000);
    expect(channels()).to.equal(0);
    expect(await cluster.clock.until(outcomeOf(set(replica, 'again')))).to.equal('200');
    expect(exchanges.some(({ target, to }) => target === '/set/again' && to === primary.url)).to.equal(true);
    await cluster.stopAll();
  });

  it('do not delay a shutdown while the primary is unresponsive', async () => {
    const request = (_url: string, { signal }: { readonly signal?: AbortSignal }): Promise<never> =>
      new Promise((_resolve, reject) =>
        signal!.addEventListener('abort', () => reject(signal!.reason as Error)),
      );
    const channel = new WriteChannel({
      transport: { request, close: () => Promise.resolve() },
      clock: new FakeClock(),
      primaryUrl: 'http://frozen',
      nodeId: 'n',
      clusterId: 'c',
    });
    let hasEnded = false;
    void channel.ended.then(() => (hasEnded = true));
    await settled();
    channel.close(new Error('this node is stopping'));
    await settled();
    expect(hasEnded).to.equal(true);
  });

  it("use separate requests if the channel's route is refused", async () => {
    const cluster = new MemoryCluster(1, (node) => {
      const handler = handlerOf(node);
      return (request) =>
        handler(request.target === '/peer/writes' ? { ...request, target: '/peer/nothing' } : request);
    });
    const primary = cluster.machine('primary');
    await primary.start();
    const replica = cluster.machine('replica', { follow: primary.url });
    await replica.start();
    await cluster.clock.untilTrue(() => replica.node.report.health().ok);
    for (let index = 0; index < 5; index += 1) {
      expect(await cluster.clock.until(outcomeOf(set(replica, `k${index}`)))).to.equal('200');
      await cluster.clock.advance(500);
    }
    await cluster.stopAll();
  });

  it('use separate requests if a proxy buffers either direction', async () => {
    for (const side of ['requestBody', 'responseBody'] as const) {
      const { cluster, replica } = await MemoryCluster.pair();
      cluster.network.faultOf = ({ method, target }) =>
        method === 'POST' && target === '/peer/writes' ? { [side]: { stallAfterBytes: 0 } } : undefined;
      for (let index = 0; index < 5; index += 1) {
        expect(await cluster.clock.until(outcomeOf(set(replica, `k${index}`))), side).to.equal('200');
        await cluster.clock.advance(3_000);
      }
      await cluster.stopAll();
    }
  });

  it('report their outcome and never execute twice, wherever the connection breaks', async () => {
    const seen = new Set<string>();
    for (let cutAfterBytes = 20; cutAfterBytes < 420; cutAfterBytes += 43) {
      for (const side of ['requestBody', 'responseBody'] as const) {
        const { cluster, primary, replica } = await MemoryCluster.pair();
        cluster.network.faultOf = ({ method, target }) =>
          method === 'POST' && target === '/peer/writes' ? { [side]: { cutAfterBytes } } : undefined;
        await cluster.clock.until(set(replica, 'first'));
        await cluster.clock.advance(100);
        const before = primary.node.reads.visiblePosition().lsn;
        const outcomes = await cluster.clock.until(
          Promise.all(Array.from({ length: 10 }, (_, index) => outcomeOf(set(replica, `k${index}`)))),
        );
        await cluster.clock.advance(100);
        let written = 0;
        for (const [index, outcome] of outcomes.entries()) {
          seen.add(outcome);
          const isWritten = primary.get(`k${index}`) !== undefined;
          if (isWritten) written += 1;
          if (outcome === '200') expect(isWritten).to.equal(true);
          else expect(outcome).to.equal('outcome-unknown');
        }
        expect(primary.node.reads.visiblePosition().lsn - before, 'each at most once').to.equal(written);
        await cluster.stopAll();
      }
    }
    expect([...seen]).to.have.members(['200', 'outcome-unknown']);
  });

  it('are not executed twice if a proxy duplicates bytes', async () => {
    const { cluster, primary, replica } = await MemoryCluster.pair();
    cluster.network.faultOf = ({ method, target }) =>
      method === 'POST' && target === '/peer/writes' ? { requestBody: { repeats: true } } : undefined;
    for (let index = 0; index < 10; index += 1) {
      await cluster.clock.until(outcomeOf(set(replica, `k${index}`)));
      await cluster.clock.advance(700);
    }
    const written = Array.from({ length: 10 }, (_, index) => primary.get(`k${index}`)).filter(
      (value) => value !== undefined,
    ).length;
    // Beside them there is the record that began the epoch.
    expect(primary.node.reads.visiblePosition().lsn).to.equal(1 + written);
    await cluster.stopAll();
  });

  it('never arrive after their clients were told that the outcome is unknown', async () => {
    const { cluster, primary, replica } = await connectedPair();
    cluster.network.partition(primary.url, replica.url);
    expect(await cluster.clock.until(outcomeOf(set(replica, 'late')))).to.equal('outcome-unknown');
    cluster.network.heal();
    await cluster.clock.advance(20_000);
    expect(primary.get('late')).to.equal(undefined);
    expect(await cluster.clock.until(outcomeOf(set(replica, 'next')))).to.equal('200');
    await cluster.stopAll();
  });

  it('time out without closing the connection if the primary has read them', async () => {
    const cluster = new MemoryCluster(1, (node) => {
      const handler = handlerOf(node);
      const stuck = new Promise<never>(() => {});
      return (request) =>
        request.target === '/peer/writes' && request.method === 'POST'
          ? Promise.resolve(
              node.peers.serveWrites(
                request,
                executeBy((write) => (write.target === '/set/stuck' ? stuck : handler(write))),
              ),
            )
          : handler(request);
    });
    const primary = cluster.machine('primary');
    await primary.start();
    const replica = cluster.machine('replica', { follow: primary.url });
    await replica.start();
    await cluster.clock.untilTrue(() => replica.node.report.health().ok);
    await cluster.clock.until(set(replica, 'first'));
    await cluster.clock.advance(100);
    const stuck = outcomeOf(set(replica, 'stuck'));
    await cluster.clock.advance(4_900);
    const other = outcomeOf(set(replica, 'other'));
    expect(await cluster.clock.until(Promise.all([stuck, other]))).to.deep.equal(['outcome-unknown', '200']);
    const exchanges: string[] = [];
    cluster.network.faultOf = ({ target }) => void exchanges.push(target);
    expect(await cluster.clock.until(outcomeOf(set(replica, 'next')))).to.equal('200');
    expect(exchanges).to.deep.equal([]);
    await cluster.stopAll();
  });
});
