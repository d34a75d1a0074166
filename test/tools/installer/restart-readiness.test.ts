import { expect } from 'chai';
import { obstacleToRestart, planHandover } from '../../../lib/tools/installer/restart-readiness.ts';
import type { StatusDocument } from '../../../lib/client/admin/status-document.ts';
import { oldReleaseMessage } from '../../../lib/protocol/old-release.ts';
import { failoverStatus } from '../../support/failover-status.ts';

describe('obstacleToRestart', () => {
  const members = [
    { nodeId: 'a', name: 'a' },
    { nodeId: 'b', name: 'b' },
  ];
  const statusOf = (fields: object): StatusDocument =>
    ({ clusterId: 'c', epoch: { id: 'e' }, members, followers: [], ...fields }) as unknown as StatusDocument;

  for (const [title, ofPrimary, ofReplica, expected] of [
    ['accepts a pair with little lag', {}, {}, undefined],
    [
      'accepts paused failover',
      { failover: failoverStatus({ kind: 'paused', reason: 'paused' }) },
      {},
      undefined,
    ],
    [
      'ignores an embedded replica',
      { followers: [{ nodeId: 'b', neverTakesOver: true }] },
      { nodeId: 'x' },
      undefined,
    ],
    ['accepts a last node of an old release', { version: '1.2.0' }, { version: '10.0.0' }, undefined],
    ['refuses beside release 1.2', {}, { version: '1.2.0' }, oldReleaseMessage('the node b')],
    ['refuses beside release 0.34', {}, { version: '0.34.0' }, oldReleaseMessage('the node b')],
    ['waits for a primary', { state: 'fenced' }, {}, 'no primary answers'],
    ['waits for a silent member', {}, { nodeId: 'x' }, 'b does not answer'],
    ['waits for a snapshot', {}, { state: 'bootstrapping' }, 'b is bootstrapping'],
    ['waits for a connection', {}, { upstream: { connected: false } }, 'b does not follow a'],
    ['waits for a replica that lags', {}, { upstream: { connected: true, lagMs: 9_000 } }, 'b is behind'],
    [
      'waits for the arbiter',
      { failover: failoverStatus({ kind: 'arbiter-down', reason: 'down' }) },
      {},
      'down',
    ],
  ] as const) {
    it(title, () => {
      const primary = statusOf({ ...members[0], state: 'primary', ...ofPrimary });
      const replica = statusOf({
        ...members[1],
        state: 'following',
        upstream: { connected: true, lagMs: 5 },
        ...ofReplica,
      });
      expect(obstacleToRestart(primary, [primary, replica])).to.equal(expected);
    });
  }
});

describe('planHandover', () => {
  function successorWith(failover: object | null, priorities: readonly number[] = []): string | undefined {
    const members = ['a', 'b', 'c'].map((nodeId, index) => ({ nodeId, failoverPriority: priorities[index] }));
    const primary = { nodeId: 'a', role: 'primary', members, followers: [], failover };
    return planHandover(primary as unknown as StatusDocument, members as StatusDocument[])?.nodeId;
  }

  it("follows the primary's choice", () => {
    expect(successorWith({ successorId: 'c', isPaused: true })).to.equal('c');
  });

  it('leaves the choice to the stop of a primary that names none, or during a pause to the operator', () => {
    expect(successorWith({ isPaused: false })).to.equal(undefined);
    expect(() => successorWith({ isPaused: true })).to.throw('names no successor');
  });

  it('goes by priority without an arbiter', () => {
    expect(successorWith(null)).to.equal('b');
    expect(successorWith(null, [1, 0, 1])).to.equal('c');
    expect(() => successorWith(null, [1, 0, 0])).to.throw('failoverPriority of 0');
  });
});
