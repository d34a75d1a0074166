/**
 * Decides whether a node that no longer hears the primary takes over. This module is pure.
 *
 * The checks that end in `barred` keep writes from being lost. Those that end in `wait` only avoid needless
 * failovers and choose the best successor, because any holder has every acknowledged write.
 */
import { planClaim, type Swap } from '../failover/claim-plan.ts';
import { isPrimary } from '../failover/find-clone.ts';
import { judgePeer } from '../failover/judge-peer.ts';
import type { PeerState } from '../failover/peer-state.ts';
import type { FailoverRecord } from '../record/failover-record.ts';
import { type Pause, forbidsTakeover } from '../record/pause.ts';
import { type Reading, describeReading } from '../record/reading.ts';

export interface TakeoverFacts {
  readonly own: PeerState;
  /** The states of the members that have answered. */
  readonly peers: readonly PeerState[];
  readonly reading: Reading;
  readonly pause: Pause;
  /** True if this node has been in step since its process started, and since it was last no holder. */
  readonly hasBeenInStep: boolean;
  /** True if the record's primary, when last heard, used another arbiter or none. */
  readonly isRecordIgnored: boolean;
  /** How long this node has heard nothing from the record's primary. */
  readonly silentMs: number;
  /** The silence after which a node takes over. */
  readonly timeoutMs: number;
}

export type TakeoverPlan =
  | ({ readonly kind: 'take-over' } & Swap)
  | { readonly kind: 'wait' }
  | { readonly kind: 'barred'; readonly reason: string };

/** A node yields to a better successor for this long after its timeout. That node may be unable to act. */
const PATIENCE_MS = 4_000;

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
  if (facts.silentMs < facts.timeoutMs + PATIENCE_MS && hasBetterSuccessor(facts, record)) {
    return { kind: 'wait' };
  }
  return { kind: 'take-over', judged: claim.judged, replicas: claim.replicas };
}

function isPrimaryAlive({ peers }: TakeoverFacts, record: FailoverRecord): boolean {
  return peers.some((peer) =>
    isPrimary(peer)
      ? (peer.history.current?.number ?? 0) >= record.epoch.number && peer.failover?.isStuck !== true
      : peer.isFollowing && record.holders.includes(peer.nodeId) && peer.heard?.epoch.id === record.epoch.id,
  );
}

function reasonAgainst(facts: TakeoverFacts, record: FailoverRecord): string | undefined {
  const { own, pause, hasBeenInStep, isRecordIgnored } = facts;
  if (forbidsTakeover(pause, record.pause)) return 'automatic failover is paused';
  if (isRecordIgnored) return 'the primary does not use this arbiter, so the record may be wrong';
  if (own.state === 'fenced' && record.epoch.id === own.history.current?.id) {
    return `${own.name} was replaced by a primary that the arbiter does not name`;
  }
  // The record's own primary is trusted after a restart, as it is when it simply goes on in its epoch.
  const isOwnRecord = record.primary === own.nodeId && record.epoch.id === own.history.current?.id;
  if (!hasBeenInStep && !isOwnRecord && !isPositionConfirmed(facts, record)) {
    return (
      `${own.name} has not been in step since it started, and no other holder confirms its position: ` +
      `if its disk was not rolled back, promote ${own.url}`
    );
  }
  return undefined;
}

/**
 * A volume that was rolled back looks like a restart. But another holder has every acknowledged write too, so
 * a node whose log reaches as far has lost none.
 */
function isPositionConfirmed({ own, peers }: TakeoverFacts, { holders }: FailoverRecord): boolean {
  const verdicts = peers
    .filter(({ nodeId, state }) => holders.includes(nodeId) && state !== 'bootstrapping')
    .map((peer) => judgePeer(own, peer).kind);
  return verdicts.length > 0 && verdicts.every((kind) => kind === 'same-epoch' || kind === 'behind');
}

/** Returns true if another node is promoting itself, the primary is starting, or a holder is further. */
function hasBetterSuccessor({ own, peers }: TakeoverFacts, record: FailoverRecord): boolean {
  return peers.some((peer) => {
    if (peer.promises.some(({ targetNodeId }) => targetNodeId === peer.nodeId)) return true;
    if (peer.state === 'starting') return peer.nodeId === record.primary;
    const isAble = peer.failover?.mayTakeOver === true && peer.failover.reading === 'current';
    const { kind } = judgePeer(own, peer);
    return isAble && record.holders.includes(peer.nodeId) && (kind === 'ahead' || kind === 'superseded');
  });
}
