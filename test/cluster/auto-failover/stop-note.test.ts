import { expect } from 'chai';
import { stub } from 'sinon';
import {
  Challenger,
  type ChallengerDependencies,
} from '../../../lib/cluster/auto-failover/proof/challenger.ts';
import { LeaseGranter } from '../../../lib/cluster/read-leases/lease-granter.ts';
import { encodeLeaderRecord } from '../../../lib/cluster/record/leader-record.ts';
import { FakeClock } from '../../support/fake-clock.ts';
import type { Machine } from '../../support/memory-cluster.ts';
import { SeededRandom } from '../../support/seeded-random.ts';
import { stateOf } from '../promotion/three-nodes.ts';
import { ArbitratedCluster, writing } from './arbitrated-cluster.ts';

/** The start-up check lasts 5.5 s unless a note shortens it. */
const WINDOW_MS = 5_000;

describe('the note of a clean stop', () => {
  let cluster: ArbitratedCluster;
  let a: Machine;
  let b: Machine;
  let c: Machine;

  async function begin(count: 2 | 3): Promise<void> {
    ({ cluster, a, b, c } = await ArbitratedCluster.of(count));
    await cluster.expectWritten(a, 'key');
  }

  /** Stops the machines at once, as Ctrl-C does. */
  async function stop(...machines: Machine[]): Promise<void> {
    await Promise.all(machines.map((machine) => machine.stop()));
  }

  /** Returns the time until `a` acknowledges a write. */
  async function restart(...machines: Machine[]): Promise<number> {
    for (const machine of machines) await machine.start();
    return await cluster.untilWritesAreBack(a);
  }

  const hasNote = (): boolean => cluster.arbiter.probe!.text.includes('"stop"');

  it('lets the primary of a restarted cluster go on without the wait for objections', async () => {
    await begin(2);
    for (let round = 0; round < 2; round += 1) {
      await stop(a, b);
      expect(await restart(a, b)).to.be.below(2_000);
      await cluster.untilHealed(a, b);
    }
    expect([cluster.record.epoch.number, a.get('key')]).to.deep.equal([1, 'key']);
  });

  it('works only once', async () => {
    await begin(2);
    await stop(a, b);
    await a.start();
    await cluster.until(() => !hasNote());
    await stop(a);
    expect(await restart(a, b)).to.be.above(WINDOW_MS);
  });

  it('does not count while a member is away', async () => {
    await begin(3);
    await stop(a, b, c);
    expect(await restart(a, b)).to.be.above(WINDOW_MS);
  });

  it('does not count for an older log', async () => {
    await begin(2);
    await stop(a, b);
    const images = [a.image(), b.image()] as const;
    await restart(a, b);
    await cluster.untilHealed(a, b);
    await cluster.expectWritten(a, 'late');
    await stop(a, b);
    cluster.dropPosition();
    a.mount(images[0]);
    b.mount(images[1]);
    for (const machine of [a, b]) await machine.start();
    await cluster.clock.advance(WINDOW_MS);
    expect(stateOf(a)).to.equal('proving');
  });

  it('does not count under a later leader record', async () => {
    await begin(2);
    await stop(a, b);
    const note = cluster.arbiter.probe;
    await restart(a, b);
    await cluster.untilHealed(a, b);
    await stop(a, b);
    const { lsn, chain } = JSON.parse(cluster.arbiter.probe!.text) as Record<string, number>;
    cluster.arbiter.probe = { ...note!, text: JSON.stringify({ ...JSON.parse(note!.text), lsn, chain }) };
    expect(await restart(a, b)).to.be.above(WINDOW_MS);
  });

  it('is not left by a replica', async () => {
    await begin(2);
    await stop(b);
    expect(hasNote()).to.equal(false);
  });

  it('is not left by a primary that has failed', async () => {
    await begin(2);
    const broken = stub(LeaseGranter.prototype, 'holdersLsn').get(() => 0);
    try {
      void writing(a, 'late');
      await cluster.clock.until(a.node.failed);
    } finally {
      broken.restore();
    }
    await cluster.clock.until(a.node.stop());
    expect(hasNote()).to.equal(false);
  });

  it('counts only shortly after the challenge was last seen to stand', async () => {
    const clock = new FakeClock();
    const end = { lsn: 7, chain: 8 };
    const reading = { kind: 'current', record: { primary: 'own', nonce: 'first' }, version: '1' };
    let message: object = { kind: 'stop', nonce: 'first', ...end };
    const challenger = new Challenger({
      environment: { clock, random: new SeededRandom(1) },
      facts: { peerState: () => ({ nodeId: 'own', end, history: { current: { number: 1 } } }) },
      register: { reading, read: () => reading },
      probe: { read: () => ({ message }), replace: (_: unknown, next: object) => (message = next) },
    } as unknown as ChallengerDependencies);
    await challenger.advance();
    await challenger.advance();
    expect(challenger.finding.kind).to.equal('follows-stop');
    await clock.advance(2 * WINDOW_MS);
    expect(challenger.finding.kind).to.equal('pending');
  });

  it('keeps out a clone of the whole cluster once the original is back', async () => {
    await begin(2);
    await stop(a, b);
    const [cloneOfA, cloneOfB] = [cluster.member('clone-a'), cluster.member('clone-b')];
    cloneOfA.mount(a.image());
    cloneOfB.mount(b.image());
    await restart(a, b);
    for (const clone of [cloneOfA, cloneOfB]) {
      for (const { url } of [a, b]) cluster.network.partition(clone.url, url);
    }
    await cloneOfB.start({ follow: cloneOfA.url });
    await cloneOfA.start({ peers: [cloneOfB.url] });
    await cluster.expectPrimariesToStay('a');
  });

  it('is judged by the leader record as it is after the challenge', async () => {
    await begin(2);
    await stop(a, b);
    await a.start();
    // The node has read the record, and is about to read the note.
    expect(hasNote()).to.equal(true);
    cluster.arbiter.overwrite(encodeLeaderRecord({ ...cluster.record, sequence: 9, nonce: 'f'.repeat(32) }));
    expect(await restart(b)).to.be.above(WINDOW_MS);
  });

  it('is erased by a primary that goes on beside a proven holder', async () => {
    await begin(2);
    await stop(a);
    expect(hasNote()).to.equal(true);
    await restart(a);
    await cluster.clock.advance(2_000);
    expect(hasNote()).to.equal(false);
  });

  it('holds up a stop only briefly if the arbiter is silent', async () => {
    await begin(2);
    cluster.arbiter.fault = 'silent';
    const beganMs = cluster.clock.monotonicMs();
    await stop(a, b);
    expect(cluster.clock.monotonicMs() - beganMs).to.be.below(1_000);
    cluster.heal();
    expect(await restart(a, b)).to.be.above(WINDOW_MS);
  });
});
