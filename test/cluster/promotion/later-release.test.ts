import { expect } from 'chai';

import { findClone } from '../../../lib/cluster/peers/find-clone.ts';
import { judgePeer } from '../../../lib/cluster/peers/judge-peer.ts';
import { type PeerState, parsePeerState } from '../../../lib/cluster/peers/peer-state.ts';
import { type JudgedPromotion, judgePromotion } from '../../../lib/cluster/promotion/promotion-plan.ts';

const id = (digit: string): string => digit.repeat(32);
const members = ['a', 'b', 'c'].map((name) => ({ nodeId: id(name), name, url: `http://${name}` }));
const firstEpoch = { number: 1, id: id('1'), firstLsn: 1, lastLsn: null, endChain: null };

function peer(name: string, fields: Readonly<Record<string, unknown>>): PeerState {
  return parsePeerState({
    ...members.find((member) => member.name === name),
    state: 'following',
    clusterId: id('f'),
    history: [firstEpoch],
    end: { lsn: 5, chain: 7 },
    isReady: true,
    promises: [],
    promisedMax: 0,
    heard: null,
    members,
    ...fields,
  });
}

/** Judges the promotion of `b` while the primary `a` is silent. */
function failoverBeside(other: PeerState): JudgedPromotion {
  return judgePromotion({
    own: peer('b', {}),
    members,
    answers: new Map([[other.nodeId, other]]),
    newcomers: [],
    primaryNodeId: id('a'),
    fenceReason: null,
    defaultAck: 1,
    options: { force: false, acceptLoss: null, isDryRun: false },
    haveVoted: false,
  });
}

describe('the state of a peer of a later release', () => {
  it('is "unknown" if this release has no such state', () => {
    for (const state of ['campaigning', '', 'constructor', 'x'.repeat(100_000)]) {
      expect(peer('c', { state }).state).to.equal('unknown');
    }
    expect(peer('c', { state: 'handed-over' }).state).to.equal('handed-over');
  });

  it('is read without the fields that this release does not know', () => {
    const state = peer('c', { term: 3, end: { lsn: 5, chain: 7, term: 3 } });
    expect(state).to.deep.equal(peer('c', {}));
  });

  it('still shows that a later epoch has superseded the primary', () => {
    const secondEpoch = { number: 2, id: id('2'), firstLsn: 5, lastLsn: null, endChain: null };
    const history = [{ ...firstEpoch, lastLsn: 4, endChain: 6 }, secondEpoch];
    const verdict = judgePeer(peer('a', { state: 'primary' }), peer('c', { state: 'leading', history }));
    expect(verdict.kind).to.equal('superseded');
  });

  it('holds up a failover while that peer has a stream from the primary', () => {
    const { plan } = failoverBeside(peer('c', { state: 'learning', isFollowing: true }));
    expect(plan.refusal).to.include({ code: 'promotion-refused' });
    expect(plan.members.at(-1)).to.include({ role: 'unknown', state: 'unknown' });
    expect(failoverBeside(peer('c', { state: 'learning' })).plan.refusal).to.equal(null);
  });

  it('keeps a node with the same id from starting as a second primary', () => {
    const own = peer('a', { state: 'starting', startedMs: 1 });
    const clone = peer('a', { state: 'leading', startedMs: 2, url: 'http://copy' });
    expect(findClone(own, [clone], () => false)).to.not.equal(undefined);
  });
});
