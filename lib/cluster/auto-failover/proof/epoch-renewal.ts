/**
 * Keeps a primary that has crashed while it streamed early from giving out a position twice. The primary may
 * stay in its epoch only if no member can have a group that its own log lacks. Otherwise it opens a new epoch.
 */
import { type Random, randomId } from '../../../env/random.ts';
import type { DataDirectory } from '../../../storage/directory/data-directory.ts';
import { planClaim } from '../../promotion/claim-plan.ts';
import { epochNumbersOf, nextEpochNumber } from '../../promotion/epoch-numbers.ts';
import type { Failover } from '../../promotion/failover.ts';
import { judgePeer } from '../../promotion/judge-peer.ts';
import type { NodeFacts } from '../../promotion/node-facts.ts';
import type { PeerState } from '../../promotion/peer-state.ts';
import type { Vote } from '../../promotion/vote-book.ts';
import type { Member } from '../../membership/member-list.ts';
import type { FailoverFile } from '../../record/failover-file.ts';
import type { LeaderRecordRegister } from '../../record/leader-record-register.ts';
import { isEnding } from '../../role-machine.ts';

export interface EpochRenewalDependencies {
  readonly environment: { readonly random: Random };
  readonly directory: Pick<DataDirectory, 'identity' | 'isCopy'>;
  readonly facts: NodeFacts;
  readonly failover: Failover;
  readonly file: Pick<FailoverFile, 'formerArbiter' | 'isCopiedSinceBinding'>;
  readonly register: Pick<LeaderRecordRegister, 'read'>;
}

/**
 * Returns the members that may have a group from this node's previous process, or may still receive one.
 * @param peers the states with which the peers have answered this process.
 */
export function membersInDoubt(facts: NodeFacts, peers: readonly PeerState[]): readonly Member[] {
  const own = facts.peerState();
  return own.members.filter(({ nodeId, name }) => {
    if (nodeId === own.nodeId || facts.isStreamingTo(nodeId)) return false;
    // A member whose data was emptied or copied answers under its name, with a new id.
    const peer = peers.find((each) => each.nodeId === nodeId) ?? peers.find((each) => each.name === name);
    return peer === undefined || (!facts.isStreamingTo(peer.nodeId) && mayHaveMore(peer, own));
  });
}

function mayHaveMore(peer: PeerState, own: PeerState): boolean {
  // In these states, a node's disk may hold more than the node reports.
  if (peer.state === 'unknown' || isEnding(peer.state)) return true;
  // The position says nothing about a group that is still on its way through the old stream.
  return peer.failover?.streamsFrom === own.nodeId || judgePeer(own, peer).kind === 'ahead';
}

/** Tries once to open a new epoch on a node in the state `proving`. The process must be proven. */
export async function renewEpoch(
  dependencies: EpochRenewalDependencies,
  peers: readonly PeerState[],
): Promise<void> {
  const { environment, directory, facts, failover, file, register } = dependencies;
  // On a copy, or in another arbiter, winning a swap would not show that this node is still the primary.
  const isCopy = directory.isCopy || file.isCopiedSinceBinding(directory.identity);
  if (isCopy || file.formerArbiter !== undefined) return;
  const reading = await register.read();
  if (reading.kind !== 'current') return;
  const isStillAble = (): boolean => facts.state === 'proving';
  await failover.exclusivelySoon(
    { kind: 'promotion', activity: 'opening an epoch after a crash' },
    async () => {
      const own = facts.peerState();
      if (!isStillAble() || reading.record.epoch.id !== own.history.current?.id) return;
      const swap = planClaim({ own, peers, reading, known: reading.record, isSwitchover: false });
      if (swap.kind !== 'swap') return;
      const epoch = {
        number: nextEpochNumber(facts, failover.book, epochNumbersOf([own, ...peers])),
        id: randomId(environment.random),
      };
      const vote: Vote = { kind: 'failover', epoch, targetNodeId: own.nodeId, targetUrl: own.url };
      await failover.book.cast(vote);
      const { kind } = await failover.succeed({ kind: 'failover', epoch, peers, swap, isStillAble });
      if (kind === 'refused') await failover.giveUp(vote);
    },
  );
}
