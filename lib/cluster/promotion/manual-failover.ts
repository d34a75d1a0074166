import { Broadcast } from '../../base/async/broadcast.ts';
import { ShiplogError, unreachable } from '../../base/errors.ts';
import { LIMITS } from '../../base/limits.ts';
import type { FailoverPolicy } from '../failover-policy.ts';
import { namesOf } from '../membership/member-list.ts';
import type { NodeControls } from '../node-controls.ts';
import { membersInDoubt } from '../peers/early-group-holder.ts';
import { judgePeer } from '../peers/judge-peer.ts';
import type { PeerState } from '../peers/peer-state.ts';

/** The policy of a node without an arbiter. Only an operator promotes, so it has almost nothing to do. */
export function manualFailover({ role, facts, fencing, earlyMark, upstream }: NodeControls): FailoverPolicy {
  return {
    holders: undefined,
    claims: undefined,
    stallReason: undefined,
    facts: undefined,
    news: new Broadcast(),
    checks: () => [],
    status: () => null,
    report: () => undefined,
    notePeer: (peer) => {
      if (peer.state !== 'primary') return;
      const { kind } = judgePeer(facts.peerState(), peer);
      if (kind !== 'foreign' && kind !== 'behind') upstream.notePrimaryAlive();
    },
    mayStreamEarly: () => false,
    servePeer: () => undefined,
    setPaused: () => {
      throw new ShiplogError('bad-request', 'this node has no arbiter, so there is no automatic failover');
    },
    resumeTerm: () => {},
    resumeAsPrimary: (peers: readonly PeerState[]) => {
      // The previous process may have had an arbiter, and streamed early. Only an operator can open an epoch now.
      const inDoubt = earlyMark.isInherited ? membersInDoubt(facts, peers) : [];
      if (inDoubt.length > 0) {
        return fencing.fence(
          'lost-data',
          `this node did not stop cleanly while it had an arbiter, so ${namesOf(inDoubt)} may have more of the log: promote a node`,
        );
      }
      earlyMark.resolve();
      role.apply('recovered-as-primary');
    },
    sample: () => LIMITS.heartbeatIntervalMs,
    perform: (task) => unreachable(task as never),
    untilSuccessor: async () => {},
    resign: async () => {},
    stop: () => {},
  };
}
