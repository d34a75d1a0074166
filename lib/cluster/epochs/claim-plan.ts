/**
 * Decides whether the leader record lets a node open an epoch. A takeover and an operator's promotion obey
 * the same rule. This module is pure.
 */
import type { PeerState } from '../peers/peer-state.ts';
import { type LeaderRecord, lacksPosition } from '../record/leader-record.ts';
import { type Reading, type VersionedReading, describeReading } from '../record/reading.ts';

export interface ClaimFacts {
  readonly own: PeerState;
  /** The states of the members that have answered. */
  readonly peers: readonly PeerState[];
  readonly reading: Reading;
  /** The latest leader record that this node knows. */
  readonly known: LeaderRecord | null;
  /** True if the primary ends its epoch for this node, which then has the whole log. */
  readonly isSwitchover: boolean;
}

/** The swap with which a node puts itself into the leader record. */
export interface Swap {
  readonly judged: VersionedReading;
  /** The other holders of the new leader record. */
  readonly replicas: readonly string[];
}

export type ClaimPlan =
  | ({ readonly kind: 'swap' } & Swap)
  /** The cluster has never had a leader record and can't have one now, so the promotion needs none. */
  | { readonly kind: 'unrecorded' }
  | { readonly kind: 'objection'; readonly reason: string };

/** Tells an operator about a holder whose log lacks the record's position. */
export function describeRollback({ name, end }: PeerState, { position }: LeaderRecord): string {
  return (
    `the disk of ${name} is a clone, or was rolled back: it lacks writes that the arbiter knows of ` +
    `(its log ends at LSN ${end.lsn}, the cluster's had reached ${position!.lsn})`
  );
}

export function planClaim({ own, peers, reading, known, isSwitchover }: ClaimFacts): ClaimPlan {
  if (known === null && reading.kind === 'absent') {
    // Make the first leader record now, so that it can't be made by the old primary at the same time.
    const isAgreed = peers.every((peer) => peer.failover?.arbiter === own.failover?.arbiter);
    return isAgreed ? { kind: 'swap', judged: reading, replicas: [] } : { kind: 'unrecorded' };
  }
  if (known === null && reading.kind !== 'down') return { kind: 'unrecorded' };
  if (reading.kind !== 'current') return { kind: 'objection', reason: describeReading(reading) };
  const { record } = reading;
  const epoch = own.history.current;
  const latestNumber = Math.max(epoch?.number ?? 0, own.heard?.epoch.number ?? 0);
  if (latestNumber > record.epoch.number) {
    const reason = `the arbiter's record is of epoch ${record.epoch.number}, but epoch ${latestNumber} has begun`;
    return { kind: 'objection', reason };
  }
  const getsWholeLog = isSwitchover && record.epoch.id === epoch?.id;
  const hasEveryWrite = record.holders.includes(own.nodeId) || getsWholeLog;
  if (!hasEveryWrite) {
    const reason = `the arbiter does not name ${own.name} as a holder of every acknowledged write, so it may lack some`;
    return { kind: 'objection', reason };
  }
  if (!getsWholeLog && lacksPosition(own, record)) {
    return { kind: 'objection', reason: describeRollback(own, record) };
  }
  // The holders stay as they are. The new primary removes the old one later, like any holder without a lease.
  return { kind: 'swap', judged: reading, replicas: record.holders.filter((id) => id !== own.nodeId) };
}
