/**
 * Decides which replicas the primary waits for, and which leader record it writes. All functions are pure.
 */
import type { EpochRef } from '../../protocol/epoch-history.ts';
import { namesOf } from '../membership/member-list.ts';
import type { LeaderRecord } from '../record/leader-record.ts';
import type { FailoverReport } from '../record/failover-report.ts';
import { type Pause, isLaterPause } from '../record/pause.ts';
import type { VersionedReading } from '../record/reading.ts';

/** What the primary knows about another member, or about a holder that is no member. */
export interface ReplicaFacts {
  readonly nodeId: string;
  readonly name: string;
  readonly isAwaited: boolean;
  /** True if the replica is awaited, and has every write that was acknowledged without it. */
  readonly hasCaughtUp: boolean;
  readonly hasLease: boolean;
  /** True if the replica has no lease, and its grace is over too (see `read-leases/holder-grace`). */
  readonly isGone: boolean;
  /** True if the replica has confirmed a recent grant, which proves that it has not taken over. */
  readonly isFollowing: boolean;
  /** True if the replica, should it take over, would wait out the leases of all other replicas. */
  readonly outwaitsLeases: boolean;
  /** True if the replica has saved the current list of members. */
  readonly knowsMembers: boolean;
  /** True if the replica is away, and another node now runs under its name. */
  readonly isReplaced: boolean;
  /** True if the replica said, when it connected, that it never takes over. It then needs no arbiter. */
  readonly neverTakesOver: boolean;
  /** True if the replica's last report, however old, said that it would take over as a holder. */
  readonly wouldTakeOver: boolean;
  /** True if the replica's last state, however old, named another arbiter or none. */
  readonly hasOtherArbiter: boolean;
  /** The replica's recent report, if that names the primary's arbiter. */
  readonly report: FailoverReport | undefined;
}

export interface HolderFacts {
  readonly epoch: EpochRef;
  readonly reading: VersionedReading;
  /** The latest leader record that the primary knows. */
  readonly known: LeaderRecord | null;
  readonly pause: Pause;
  readonly replicas: readonly ReplicaFacts[];
  /** True if a swap of this node may still happen, or may have happened unnoticed. */
  readonly isInDoubt: boolean;
  /** True if the primary runs on a copy of a data directory, and has not swapped since. */
  readonly isCopy: boolean;
  /** The old arbiter's URL, if the option `arbiter` has changed and the primary has yet to write to the new one. */
  readonly formerArbiter: string | undefined;
  readonly isToldToStop: boolean;
}

export type HolderPlan =
  | { readonly kind: 'rest' }
  /** The leader record needs a swap, but the primary may not make it yet. */
  | { readonly kind: 'wait'; readonly reason: string }
  | { readonly kind: 'swap'; readonly replicas: readonly string[] };

/**
 * Returns the replicas to wait for while `record` is certainly in force: those that it names, and those that
 * are on their way into it. The end of a lease releases no replica that the leader record names. Only a swap
 * does.
 */
export function replicasToAwait(
  record: LeaderRecord,
  replicas: readonly ReplicaFacts[],
  mayGrow: boolean,
): readonly string[] {
  const isNamed = ({ nodeId }: ReplicaFacts): boolean => record.holders.includes(nodeId);
  const isJoining = (replica: ReplicaFacts): boolean => mayGrow && mayJoin(replica);
  return replicas.filter((replica) => isNamed(replica) || isJoining(replica)).map(({ nodeId }) => nodeId);
}

export function planHolders(facts: HolderFacts): HolderPlan {
  const { epoch, reading, pause, replicas, isInDoubt } = facts;
  const reason = reasonToWait(facts);
  if (reason !== undefined) return { kind: 'wait', reason };
  // A swap on "absent" can take effect after any later deletion, so its leader record must stay true for
  // good.
  if (reading.kind === 'absent') return { kind: 'swap', replicas: [] };
  const isOwn = reading.kind === 'current' && reading.record.epoch.id === epoch.id;
  const named = isOwn ? reading.record.holders.filter((id) => id !== reading.record.primary) : [];
  const stays = (replica: ReplicaFacts): boolean =>
    named.includes(replica.nodeId) && replica.isAwaited && !replica.isGone;
  const joins = (replica: ReplicaFacts): boolean =>
    replica.hasCaughtUp && mayJoin(replica) && replica.outwaitsLeases;
  const wanted = replicas.filter((replica) => stays(replica) || joins(replica)).map(({ nodeId }) => nodeId);
  // A holder that has only stalled can take over after the stop. If it were dropped, no node could.
  const successors = successorsAmong(named, replicas);
  if (facts.isToldToStop && successors.length > 0 && successorsAmong(wanted, replicas).length === 0) {
    return { kind: 'wait', reason: `it is stopping, and only ${namesOf(successors)} could take over` };
  }
  const isUnchanged = wanted.length === named.length && wanted.every((id) => named.includes(id));
  return isOwn && isUnchanged && !isInDoubt && !isLaterPause(pause, reading.record.pause)
    ? { kind: 'rest' }
    : { kind: 'swap', replicas: wanted };
}

function successorsAmong(
  nodeIds: readonly string[],
  replicas: readonly ReplicaFacts[],
): readonly ReplicaFacts[] {
  return replicas.filter(
    ({ nodeId, wouldTakeOver, isReplaced }) => nodeIds.includes(nodeId) && wouldTakeOver && !isReplaced,
  );
}

function mayJoin({ hasLease, isFollowing, knowsMembers, report }: ReplicaFacts): boolean {
  return hasLease && isFollowing && knowsMembers && report?.mayTakeOver === true;
}

/**
 * Covers the cases in which winning a swap would not prove that this node is still the primary. The replicas
 * have to prove it instead, by following this node.
 */
function reasonToWait(facts: HolderFacts): string | undefined {
  const { reading, known, pause, replicas, isCopy, formerArbiter } = facts;
  const awaited = replicas.filter(({ isAwaited, isReplaced }) => isAwaited && !isReplaced);
  const away = awaited.filter(({ isFollowing }) => !isFollowing);
  if (isCopy && away.length > 0) {
    return `the primary runs on a copied data directory, and waits until ${namesOf(away)} can follow it`;
  }
  if (formerArbiter !== undefined) {
    if (pause.isPaused) return undefined;
    const unmoved = awaited.filter(
      ({ nodeId, isFollowing, report }) =>
        known?.holders.includes(nodeId) && (!isFollowing || report === undefined),
    );
    if (unmoved.length > 0) {
      return (
        `the primary stays bound to its former arbiter ${formerArbiter} until ${namesOf(unmoved)} can follow it ` +
        'with the new one, or until shiplog failover pause'
      );
    }
  }
  if (reading.kind === 'outdated' && !pause.isPaused && away.length > 0) {
    return `the primary replaces the record once ${namesOf(away)} can follow it`;
  }
  if (reading.kind !== 'absent') return undefined;
  if (known === null) {
    const unannounced = replicas.filter(
      ({ report, neverTakesOver, isReplaced }) => report === undefined && !neverTakesOver && !isReplaced,
    );
    return unannounced.length === 0
      ? undefined
      : `the primary makes the first record once it has heard from ${namesOf(unannounced)} ` +
          'that all members use this arbiter (shiplog forget removes a member that is gone)';
  }
  const unconvinced = awaited.filter(
    ({ isFollowing, report, neverTakesOver }) =>
      !isFollowing || (report?.reading !== 'absent' && !neverTakesOver),
  );
  return unconvinced.length === 0
    ? undefined
    : `the primary makes the record again once ${namesOf(unconvinced)} can follow it and find none either`;
}
