/**
 * Decides whether a process that has just started may lead. Its disk may be an old snapshot or a clone, which
 * looks like a restart from the inside. So the evidence has to come from the outside: from the other holders,
 * from a challenge in the arbiter, and from the archive. This module is pure.
 */
import { namesOf } from '../../membership/member-list.ts';
import { isPrimary } from '../../peers/find-clone.ts';
import { judgePeer } from '../../peers/judge-peer.ts';
import type { PeerState } from '../../peers/peer-state.ts';
import type { LeaderRecord } from '../../record/leader-record.ts';

/** The result so far of one half of the start-up check: the challenge, or the comparison with the archive. */
export type Finding =
  | { readonly kind: 'pending' | 'passed' }
  /** The challenge has replaced the note of this node's own stop (stop-note.ts), and has not passed yet. */
  | { readonly kind: 'follows-stop' }
  /** The store does not answer, or takes no writes. */
  | { readonly kind: 'unavailable'; readonly reason: string }
  | { readonly kind: 'refuted'; readonly reason: string };

export interface ProofFacts {
  readonly own: PeerState;
  /** The states of the nodes that have answered. */
  readonly peers: readonly PeerState[];
  /** The ids of the peers that stream from this process. */
  readonly followerIds: readonly string[];
  /** The latest leader record that this node knows. */
  readonly record: LeaderRecord;
  /**
   * True if this process has read the leader record from the arbiter. Otherwise it may be as old as the disk.
   */
  readonly hasReadRecord: boolean;
  /** True if the files of the data directory are known to be copies. */
  readonly isCopy: boolean;
  readonly challenge: Finding;
  readonly archive: Finding;
  /** The time that is left for the holders to boot, and for the archive to answer. */
  readonly graceLeftMs: number;
}

export type ProofPlan =
  | { readonly kind: 'proven' }
  /** The process must never lead on the data that it has. */
  | { readonly kind: 'refuted'; readonly reason: string }
  /** No challenge could prove the process now. */
  | { readonly kind: 'wait'; readonly reason: string }
  /** The process needs the start-up check. With `mayServe`, a primary keeps serving during the check. */
  | { readonly kind: 'challenge'; readonly reason: string; readonly mayServe: boolean };

export function planProof(facts: ProofFacts): ProofPlan {
  const { own, peers, followerIds, record, challenge, archive } = facts;
  if (challenge.kind === 'refuted') return challenge;
  if (archive.kind === 'refuted') return archive;
  const holders = peers.filter(
    ({ nodeId, state }) =>
      nodeId !== own.nodeId && record.holders.includes(nodeId) && state !== 'bootstrapping',
  );
  const further = holders.find((peer) => hasMore(peer, own));
  if (further !== undefined) return { kind: 'wait', reason: `${further.name} has more of the log` };
  const engaged = holders.find(({ nodeId, isFollowing }) => isFollowing && !followerIds.includes(nodeId));
  if (engaged !== undefined) return { kind: 'wait', reason: `${engaged.name} hears another primary` };
  // A proven holder has every acknowledged write, so a node whose log reaches as far has lost none.
  const isVouchedFor = holders.some(({ failover }) => failover?.isProven === true);
  // An old leader record may name a replica that was dropped since. Only the archive or another member can
  // show that.
  const isWordEnough = facts.hasReadRecord || (archive.kind === 'passed' && membersAway(facts).length === 0);
  if (isVouchedFor && isWordEnough) return { kind: 'proven' };

  const isOwnRecord =
    record.primary === own.nodeId && (record.epoch.id === own.history.current?.id || isFurthestOfAll(facts));
  if (holders.length === 0 && !isOwnRecord && own.state !== 'proving' && !isPrimary(own)) {
    const reason =
      `${own.name} has not been in step since it started, and no other holder confirms its position: ` +
      `if its disk was not rolled back, promote ${own.url}`;
    return { kind: 'wait', reason };
  }
  return planChallenge(facts, holders.length > 0);
}

function membersAway({ own, peers }: ProofFacts): PeerState['members'] {
  return own.members.filter(
    ({ nodeId }) => nodeId !== own.nodeId && peers.every((peer) => peer.nodeId !== nodeId),
  );
}

function hasMore(peer: PeerState, own: PeerState): boolean {
  return !['same-epoch', 'behind'].includes(judgePeer(own, peer).kind);
}

/**
 * The leader record may name this node for an epoch that its log lacks. Either the node never opened that
 * epoch, or its disk was rolled back. If all members answer and none has more, there is no better node to
 * wait for.
 */
function isFurthestOfAll({ own, peers, record }: ProofFacts): boolean {
  const otherIds = [...record.holders, ...own.members.map(({ nodeId }) => nodeId)].filter(
    (id) => id !== own.nodeId,
  );
  return otherIds.every((id) =>
    peers.some((peer) => peer.nodeId === id && peer.state !== 'bootstrapping' && !hasMore(peer, own)),
  );
}

function planChallenge(facts: ProofFacts, hasReachedHolder: boolean): ProofPlan {
  const { own, peers, record, isCopy, challenge, archive, graceLeftMs } = facts;
  const pending = (reason: string, mayServe = false): ProofPlan => ({ kind: 'challenge', reason, mayServe });
  const away = membersAway(facts);
  const graceLeft = `up to ${Math.ceil(graceLeftMs / 1_000)} s more`;
  if (isCopy && peers.length === 0 && away.length > 0) {
    return pending(`it runs on a copied data directory, and waits for ${namesOf(away)}`);
  }
  // A holder whose data was emptied or copied is back under its name with a new id, so it will not boot.
  const isReplaced = (holderId: string): boolean =>
    away.some(({ nodeId, name }) => nodeId === holderId && peers.some((peer) => peer.name === name));
  const mayHolderBoot = record.holders.some((nodeId) => nodeId !== own.nodeId && !isReplaced(nodeId));
  if (!hasReachedHolder && mayHolderBoot && graceLeftMs > 0) {
    return pending(`it waits ${graceLeft} for another holder, which may have more of the log`);
  }
  if (archive.kind !== 'passed' && graceLeftMs > 0) {
    const cause = archive.kind === 'unavailable' ? `: ${archive.reason}` : '';
    return pending(`it waits ${graceLeft} for the archive${cause}`);
  }
  // Without the arbiter, every write waits for all members. If they all follow, there is no other primary.
  if (challenge.kind === 'unavailable') return pending(challenge.reason, away.length === 0);
  // A member that does not answer may have been promoted by force, and needs the time to object.
  if (challenge.kind === 'follows-stop' && away.length === 0) return { kind: 'proven' };
  if (challenge.kind !== 'passed') return pending('it asks through the arbiter whether another node objects');
  return { kind: 'proven' };
}
