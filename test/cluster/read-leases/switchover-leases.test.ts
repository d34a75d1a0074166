import { expect } from 'chai';
import { promotionEvents, threeNodes } from '../promotion/three-nodes.ts';

const LIVE = {
  readyLagMs: 5_000,
  forwardTimeoutMs: 5_000,
  queueBytesMax: 1 << 26,
  ackDefault: 'step',
  ackMinimum: 'local',
} as const;

describe('a switchover among three nodes without an arbiter', () => {
  it('leaves no other node in step once the new primary, cut off, acknowledges a write', async () => {
    const { cluster, a, b, c } = await threeNodes({ live: LIVE });
    await cluster.clock.untilTrue(() => [a, b, c].every(({ node }) => node.step.isSure));
    cluster.network.latencyMs = () => 20;
    void promotionEvents(b);
    while (b.node.role !== 'primary') await cluster.clock.advance(5);
    for (const other of [a, c]) cluster.network.partition(b.url, other.url);
    await cluster.clock.until(b.put('key', 'new'));
    expect(c.get('key')).to.equal(undefined);
    expect([a, b, c].map(({ node }) => node.step.doubt)).to.deep.equal(['behind', 'alone', 'behind']);
  });
});
