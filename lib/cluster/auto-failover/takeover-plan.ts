/**
 * Decides whether a node that no longer hears the primary takes over. This module is pure.
 *
 * The checks that end in `barred` keep writes from being lost. Those that end in `wait` only avoid needless
 * failovers and choose the best successor, because any holder has every acknowledged write.
 */
import { planClaim, type Swap } from '../epochs/claim-plan.ts';
import { isPrimary } from '../peers/find-clone.ts';
import { judgePeer } from '../peers/judge-peer.ts';
import type { PeerState } from '../peers/peer-state.ts';
import type { LeaderRecord } from '../record/leader-record.ts';
import { type Pause, forbidsTakeover } from '../record/pause.ts';
import { type Reading, describeReading } from '../record/reading.ts';
import { isResuming } from '../role-machine.ts';

export interface TakeoverFacts {
  readonly own: PeerState;
  /** The states of the members that have answered. */
  readonly peers: readonly PeerState[];
  readonly reading: Reading;
  readonly pause: Pause;
  /** True if this process has shown that its disk is neither rolled back nor a clone. */
  readonly isProven: boolean;
  /** True if the leader record's primary, when last heard, used another arbiter or none. */
  readonly isRecordIgnored: boolean;
  /** How long this node has heard nothing from the leader record's primary. */
  readonly silentMs: number;
  /** The silence after which a node takes over. */
  readonly timeoutMs: number;
}

export type TakeoverPlan =
  | ({ readonly kind: 'take-over' } & Swap)
  | { readonly kind: 'wait' }
  /** The node could take over if it were proven. */
  | { readonly kind: 'prove' }
  | { readonly kind: 'barred'; readonly reason: string };

/** A node yields to a better successor for this long after its timeout. That node may be unable to act. */
const SUCCESSOR_GRACE_MS = 4_000;

export function planTakeover(facts: TakeoverFacts): TakeoverPlan {
  const { own, peers, reading } = facts;
  if (reading.kind !== 'current') return { kind: 'barred', reason: describeReading(reading) };
  const { record } = reading;
  if (facts.silentMs < facts.timeoutMs || isPrimaryAlive(facts, record)) return { kind: 'wait' };
  const claim = planClaim({ own, peers, reading, known: record, isSwitchover: false });
  if (claim.kind !== 'swap') {
    return claim.kind === 'objection' ? { kind: 'barred', reason: claim.reason } : { kind: 'wait' };
  }
  const reason = reasonAgainst(facts, record);
  if (reason !== undefined) return { kind: 'barred', reason };
  if (!facts.isProven) return { kind: peers.some(isProvingItself) ? 'wait' : 'prove' };
  if (facts.silentMs < facts.timeoutMs + SUCCESSOR_GRACE_MS && hasBetterSuccessor(facts, record)) {
    return { kind: 'wait' };
  }
  return { kind: 'take-over', judged: claim.judged, replicas: claim.replicas };
}

function isPrimaryAlive({ peers }: TakeoverFacts, record: LeaderRecord): boolean {
  return peers.some((peer) =>
    isPrimary(peer)
      ? (peer.history.current?.number ?? 0) >= record.epoch.number && peer.failover?.isStuck !== true
      : peer.isFollowing && record.holders.includes(peer.nodeId) && peer.heard?.epoch.id === record.epoch.id,
  );
}

function reasonAgainst(facts: TakeoverFacts, record: LeaderRecord): string | undefined {
  const { own, pause, isRecordIgnored } = facts;
  if (own.failover?.priority === 0) return `${own.name} has a failoverPriority of 0`;
  if (forbidsTakeover(pause, record.pause)) return 'automatic failover is paused';
  if (isRecordIgnored) return 'the primary does not use this arbiter, so the record may be wrong';
  if (own.state === 'fenced' && record.epoch.id === own.history.current?.id) {
    return `${own.name} was replaced by a primary that the arbiter does not name`;
  }
  return undefined;
}

/** A restarted primary that can use the arbiter gets the first challenge, so that it can keep its role. */
function isProvingItself({ state, failover }: PeerState): boolean {
  return state === 'proving' && failover?.reading === 'current';
}

/**
 * Returns true if another node is promoting itself, the primary is starting, or a holder is further, or as far
 * and of a higher priority.
 */
function hasBetterSuccessor({ own, peers }: TakeoverFacts, record: LeaderRecord): boolean {
  return peers.some((peer) => {
    if (peer.promises.some(({ targetNodeId }) => targetNodeId === peer.nodeId)) return true;
    if (isResuming(peer.state)) return peer.nodeId === record.primary;
    const { failover: report } = peer;
    const isAble = report?.mayTakeOver === true && report.priority > 0 && report.reading === 'current';
    if (!isAble || !record.holders.includes(peer.nodeId)) return false;
    const { kind } = judgePeer(own, peer);
    const isEqual = kind === 'same-epoch' && peer.end.lsn === own.end.lsn;
    return kind === 'ahead' || kind === 'superseded' || (isEqual && report.priority > own.failover!.priority);
  });
}
