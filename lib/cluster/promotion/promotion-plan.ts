/**
 * Decides from the members' states whether a node (the target) may become the primary. All functions are
 * pure.
 *
 * A failover is checked twice: once to make the plan, and again after the members have voted. Only the second
 * check is binding, because members keep confirming writes until they vote.
 */
import { counted } from '../../base/counted.ts';
import { unreachable } from '../../base/errors.ts';
import { COMMANDS } from '../../base/installation.ts';
import { commandLineWithKey } from '../../env/observe/command-line.ts';
import type { AckLevel } from '../../protocol/ack-level.ts';
import { epochTagOf, formatPosition } from '../../protocol/position.ts';
import { type ClaimFacts, planClaim } from '../epochs/claim-plan.ts';
import type { Member } from '../membership/member-list.ts';
import { isPrimary } from '../peers/find-clone.ts';
import { judgePeer } from '../peers/judge-peer.ts';
import { type PeerState, rolledBackTargets } from '../peers/peer-state.ts';
import type { Vote } from '../votes/vote-book.ts';
import type {
  PlannedMember,
  PromotionKind,
  PromotionPlan,
  PromotionRefusal,
  PromoteOptions,
} from '../../protocol/promotion-document.ts';

export interface PromotionFacts {
  readonly own: PeerState;
  readonly members: readonly Member[];
  /** The states of the other members that answered, by node id. */
  readonly answers: ReadonlyMap<string, PeerState>;
  /** The nodes that answered but have no data yet. */
  readonly newcomers: readonly PeerState[];
  /** The id of the primary of the latest epoch that this node knows. */
  readonly primaryNodeId: string | null;
  /**
   * Why this node is `fenced` or `diverged`. A reason proves that some other node has a conflicting log, even
   * if that node cannot be reached now.
   */
  readonly fenceReason: string | null;
  readonly isReadReplica?: boolean;
  /** Says what has shown that this node's disk is a clone or was rolled back, if anything has. */
  readonly refutation?: string | undefined;
  /** True if this node is about to exit, though its state may not be `stopping` yet. */
  readonly isToldToStop?: boolean | undefined;
  readonly tableDamage?: string | null;
  /** The level of a write without `ack`. */
  readonly defaultAck: AckLevel;
  /** True if this primary can't archive in its epoch, because another primary has used the archive. */
  readonly isArchiveContested?: boolean;
  /** Undefined if the node has no arbiter. */
  readonly arbiter?: Pick<ClaimFacts, 'reading' | 'known'> | undefined;
  readonly options: PromoteOptions;
  /**
   * True if `answers` are the members' votes. Voters stop replicating, so the failover need not wait for
   * their streams to end.
   */
  readonly haveVoted: boolean;
}

export interface JudgedPromotion {
  readonly plan: PromotionPlan;
  readonly kind: PromotionKind;
  /** The running primary that would hand over in a switchover. */
  readonly primary: PeerState | undefined;
  /**
   * The highest LSN of the target's epoch that any node has stored, or has seen in a heartbeat. If the
   * target's log ends earlier, promoting it loses operations.
   */
  readonly announcedLsn: number;
  /**
   * True if the only obstacle is a replica that still streams from the primary. If the primary is dead, that
   * stream times out within seconds.
   */
  readonly waitsForSilence: boolean;
}

/** The most operations by which the target may lag. Writes are paused while it catches up. */
export const SWITCHOVER_BEHIND_MAX = 10_000;
/** The latest time that a `Date` can hold. A peer may report any number. */
const DATE_MS_MAX = 8.64e15;

export function judgePromotion(facts: PromotionFacts): JudgedPromotion {
  const { own } = facts;
  const primary = livePrimaryOf(facts);
  const warnings: string[] = [];
  const announcedLsn = highestAnnounced(facts);
  let kind: PromotionKind;
  let refusal: PromotionRefusal | null;
  switch (own.state) {
    case 'starting':
    case 'stopping':
    case 'failed':
    case 'unknown':
    case 'bootstrapping':
      kind = 'failover';
      refusal = refuse(
        'not-ready',
        `${own.name} is ${own.state}: it can't be promoted until it has a consistent ` +
          `state${own.state === 'bootstrapping' ? '. If it can get no snapshot, restart it to reopen its previous data, if any' : ''}`,
      );
      break;
    case 'handing-over':
      kind = 'none';
      refusal = refuse('promotion-under-way', `${own.name} is handing over to another node at this moment`);
      break;
    case 'primary':
      // Promoting the primary normally does nothing. But a replica may have voted for a node that has died.
      // Only a later epoch ends that vote, so the primary opens one by a failover to itself.
      //
      // With `--force`, a primary also frees itself from holders that it can't remove from the leader record,
      // or takes the archive over from another primary.
      kind = hasLaterVote(facts) || (facts.options.force && isStuck(facts)) ? 'failover' : 'none';
      refusal = kind === 'none' ? null : judgeFailover(facts, announcedLsn, warnings);
      if (kind === 'none' && facts.answers.size === 0 && facts.members.length > 1) {
        warnings.push(
          'no other member answers: if one of them was promoted meanwhile, ' +
            `what is written to ${own.name} will be lost to the cluster`,
        );
      }
      break;
    case 'proving':
    case 'handed-over':
    case 'following':
    case 'promised':
    case 'fenced':
    case 'diverged':
      if (primary !== undefined && !facts.haveVoted) {
        kind = 'switchover';
        refusal = judgeSwitchover(facts, primary) ?? judgeRecordForSwitchover(facts, warnings);
      } else {
        refusal = judgeFailover(facts, announcedLsn, warnings);
        kind = 'failover';
      }
      break;
    default:
      return unreachable(own.state);
  }
  if (kind !== 'none' && facts.isToldToStop === true) {
    refusal = refuse(
      'not-ready',
      `${own.name} is stopping: promote another node, or this one after its next start`,
    );
  }
  if (kind === 'failover' && refusal !== null && facts.options.force) {
    const verdict = judgeForce(facts, announcedLsn, refusal);
    if (verdict === null) {
      kind = 'forced';
      warnings.push(...forcedWarnings(facts, refusal));
    }
    refusal = verdict;
  }
  const mayLoseAfter = refusal === null ? startOfRisk(facts, kind) : undefined;
  if (mayLoseAfter !== undefined) {
    warnings.push(
      `writes that the old primary acknowledged after ${mayLoseAfter} may be lost; ` +
        'if it comes back, it moves them to a salvage file',
    );
  }
  if (kind === 'failover' && facts.refutation !== undefined) {
    warnings.push(`the disk of ${own.name} may be a clone, or rolled back: ${facts.refutation}`);
  }
  if (kind !== 'none' && facts.tableDamage != null) {
    warnings.push(
      `the table of ${own.name} is damaged: ${facts.tableDamage}. Once it is the primary, ` +
        'all others are compared with it: first find out which table is right (shiplog verify ' +
        'DIRECTORY, while a node is stopped)',
    );
  }
  return {
    kind,
    primary,
    announcedLsn,
    waitsForSilence: refusal !== null && kind === 'failover' && stillStreaming(facts) !== undefined,
    plan: {
      kind,
      target: planned(own, facts),
      primary: primary === undefined ? plannedById(facts.primaryNodeId, facts) : planned(primary, facts),
      members: plannedMembers(facts),
      refusal,
      warnings,
      ...(mayLoseAfter !== undefined && { mayLoseAfter }),
    },
  };
}

/** Returns the running primary with the latest epoch, which is the node that can hand over. */
function livePrimaryOf({ own, answers }: PromotionFacts): PeerState | undefined {
  let found: PeerState | undefined;
  for (const peer of answers.values()) {
    if (peer.state !== 'primary' && peer.state !== 'handing-over') continue;
    const { kind } = judgePeer(own, peer);
    if (kind === 'foreign' || kind === 'behind' || kind === 'conflict') continue;
    if (found === undefined || peer.history.current!.number > found.history.current!.number) found = peer;
  }
  return found;
}

function judgeSwitchover(
  { own, isReadReplica }: PromotionFacts,
  primary: PeerState,
): PromotionRefusal | null {
  if (isReadReplica === true) {
    return refuse(
      'promotion-refused',
      `${own.name} is a read replica: to make it a member, restart it with readReplica set to false, ` +
        'then run this again',
    );
  }
  if (own.state === 'fenced' || own.state === 'diverged') {
    return refuse(
      'promotion-refused',
      `${own.name} is ${own.state}: it has to rejoin before it can be promoted`,
    );
  }
  if (primary.state === 'handing-over') {
    return {
      ...refuse('promotion-under-way', `${primary.name} is handing over to another node at this moment`),
      command: `${COMMANDS.promote} ${own.url}`,
    };
  }
  const behind = primary.end.lsn - own.end.lsn;
  const obstacle = own.isFollowing ? undefined : voteAgainst(own, primary);
  if (obstacle !== undefined) {
    const what =
      `${own.name} has voted for ${obstacle.targetUrl} in epoch ${obstacle.epoch.number}, ` +
      `and can't follow ${primary.name}, the running primary, until that promotion has ended`;
    return {
      ...refuse(
        'promotion-refused',
        `${what}: wait for ${obstacle.targetUrl}, or end it by promoting ${primary.name} again`,
      ),
      command: `${COMMANDS.promote} ${primary.url}`,
    };
  }
  if (!own.isFollowing) {
    return refuse(
      'promotion-refused',
      `${own.name} has no stream from ${primary.name}, which is alive: wait until it follows`,
    );
  }
  if (primary.members.every(({ nodeId }) => nodeId !== own.nodeId)) {
    return refuse(
      'promotion-refused',
      `${primary.name} does not know ${own.name} as a member yet: try again in a moment`,
    );
  }
  if (behind > SWITCHOVER_BEHIND_MAX) {
    return refuse(
      'promotion-refused',
      `${own.name} is ${behind} operations behind ${primary.name}: wait until it has caught up`,
    );
  }
  return null;
}

function judgeRecordForSwitchover(facts: PromotionFacts, warnings: string[]): PromotionRefusal | null {
  const { own, options } = facts;
  const objection = recordObjection(facts, true);
  if (objection === null) return null;
  if (options.force && isAccepted('unknown', options.acceptLoss)) {
    warnings.push(`overridden: ${objection}`);
    return null;
  }
  return {
    ...refuse('promotion-refused', objection),
    command: `${COMMANDS.promote} ${own.url} --force --accept-loss unknown`,
  };
}

/**
 * Returns why the leader record does not allow the promotion, or null if it does or there is no arbiter.
 */
function recordObjection({ own, answers, arbiter }: PromotionFacts, isSwitchover: boolean): string | null {
  if (arbiter === undefined) return null;
  const plan = planClaim({ ...arbiter, own, peers: [...answers.values()], isSwitchover });
  return plan.kind === 'objection' ? plan.reason : null;
}

/** Returns a vote for a failover that keeps `own` from following this primary, if there is one. */
function voteAgainst(own: PeerState, { history }: PeerState): Vote | undefined {
  const { id, number } = history.current!;
  return own.promises.find(
    ({ kind, epoch, targetNodeId }) =>
      kind === 'failover' && targetNodeId !== own.nodeId && epoch.id !== id && epoch.number >= number,
  );
}

function judgeFailover(
  facts: PromotionFacts,
  announcedLsn: number,
  warnings: string[],
): PromotionRefusal | null {
  const { own } = facts;
  if (own.history.current === undefined) return refuse('not-ready', `${own.name} holds no data yet`);
  const unlessForced = (why: string): PromotionRefusal => ({
    ...refuse('promotion-refused', why),
    command: forceCommand(facts, announcedLsn),
  });
  const better = furthest(facts);
  if (better !== undefined) {
    const at =
      `${better.name} (${better.url}) is at ${positionOf(better, better.end.lsn)}, ` +
      `${own.name} at ${positionOf(own, own.end.lsn)}`;
    if (!better.isReady) {
      return {
        ...unlessForced(`${at}, but ${better.name} has no consistent state yet: wait until it has`),
        betterUrl: better.url,
      };
    }
    return {
      code: 'promotion-refused',
      message: `${at}: promote ${better.name}`,
      betterUrl: better.url,
      command: `${COMMANDS.promote} ${better.url}`,
    };
  }
  const uncounted = whyUncounted(facts);
  if (uncounted !== null) return unlessForced(uncounted);
  // This needs `--force`, but the loss can be counted: the replica stops replicating when it votes, and then
  // reports where its log ends.
  const streaming = stillStreaming(facts);
  if (streaming !== undefined) {
    return unlessForced(
      `${streaming.name} (${streaming.url}) still follows the primary, which ${own.name} can't reach`,
    );
  }
  if (announcedLsn > own.end.lsn) {
    return unlessForced(
      `the primary has announced ${positionOf(own, announcedLsn)}, ` +
        `${own.name} ends at ${positionOf(own, own.end.lsn)}: ` +
        `${counted(announcedLsn - own.end.lsn, 'operation')} would be given up`,
    );
  }
  if (facts.members.some((member) => isFormerSelf(facts, member))) {
    warnings.push(
      `${own.name} lost its data once, and has since copied the primary's data. ` +
        `Its old identity is still a member: after the promotion, run ${commandLineWithKey(['shiplog', 'forget'], own.name, {})}`,
    );
  }
  if (isPrimarySilent(facts) && !mayHaveGoneOnAlone(facts)) {
    if (own.failover?.isProven === false) {
      warnings.push(
        `${own.name} has not been in step since it started: if its disk was rolled back, it may lack acknowledged writes`,
      );
    } else if (facts.arbiter?.reading.kind === 'current') {
      warnings.push(
        `this loses nothing that was answered at ack=step: the arbiter names ${own.name} as a holder of each such write`,
      );
    }
    warnings.push('writes that only the old primary has will be in its salvage file when it comes back');
  }
  return null;
}

function isPrimarySilent({ own, answers, primaryNodeId }: PromotionFacts): boolean {
  return primaryNodeId !== null && primaryNodeId !== own.nodeId && !answers.has(primaryNodeId);
}

/** Returns true if the old primary is silent, and nothing has kept it from acknowledging writes without a replica. */
function mayHaveGoneOnAlone(facts: PromotionFacts): boolean {
  const { own, arbiter, defaultAck } = facts;
  const needsReplica = defaultAck === 'all' || typeof defaultAck === 'number';
  // A primary that has handed over to the target takes no writes until the target withdraws its vote.
  const hasHandedOver =
    own.isEnded &&
    own.promises.some(({ kind, targetNodeId }) => kind === 'switchover' && targetNodeId === own.nodeId);
  return isPrimarySilent(facts) && arbiter?.reading.kind !== 'current' && !needsReplica && !hasHandedOver;
}

/**
 * Returns the last time at which the target's log is known to have had every acknowledged write. A replica
 * with the same log may vouch for that. One with a shorter log has lost contact earlier, and knows too little.
 */
function lastInStepMs({ own, answers }: PromotionFacts): number | undefined {
  const hasSameLog = (peer: PeerState): boolean =>
    judgePeer(own, peer).kind === 'same-epoch' && peer.end.lsn === own.end.lsn;
  return (
    own.inStepAtMs ??
    [...answers.values()].find((peer) => peer.inStepAtMs !== undefined && hasSameLog(peer))?.inStepAtMs
  );
}

/** Returns the time or position after which the promotion may lose acknowledged writes, if it may lose any. */
function startOfRisk(facts: PromotionFacts, kind: PromotionKind): string | undefined {
  const { own } = facts;
  const mayLose =
    kind === 'forced' ? own.state !== 'primary' : kind === 'failover' && mayHaveGoneOnAlone(facts);
  if (!mayLose) return undefined;
  const inStepMs = kind === 'failover' ? lastInStepMs(facts) : undefined;
  const isDate = inStepMs !== undefined && Math.abs(inStepMs) <= DATE_MS_MAX;
  return isDate ? new Date(inStepMs).toISOString() : positionOf(own, own.end.lsn);
}

/**
 * Returns a replica that blocks the failover by still streaming from the old primary. Returns undefined if
 * waiting for that stream's timeout would not help, as when another node has a longer log.
 */
function stillStreaming(facts: PromotionFacts): PeerState | undefined {
  if (facts.haveVoted || furthest(facts) !== undefined || whyUncounted(facts) !== null) return undefined;
  const mayConfirm = ({ state, isFollowing }: PeerState): boolean =>
    isFollowing && (state === 'following' || state === 'unknown');
  return [...facts.answers.values()].find((peer) => mayConfirm(peer) && !isOwnFollower(facts, peer));
}

/** Returns why a failover could lose an unknown number of operations, or null if the loss can be counted. */
function whyUncounted(facts: PromotionFacts): string | null {
  const { own, answers, members, primaryNodeId, fenceReason, arbiter } = facts;
  if (facts.isReadReplica === true) {
    return (
      `${own.name} is a read replica, so it may lack acknowledged writes: ` +
      'promote a member, or force this promotion if all members are lost'
    );
  }
  const objection = recordObjection(facts, false);
  if (objection !== null) return objection;
  if (!isListed(facts)) {
    return (
      `${own.name} has no list of members from the primary yet: ` +
      'members that it does not know may hold operations that it lacks'
    );
  }
  const peers = [...answers.values()];
  const rival = peers.find((peer) => judgePeer(own, peer).kind === 'conflict');
  if (rival !== undefined) {
    return (
      `${rival.name} (${rival.url}) and ${own.name} each have an epoch ${rival.history.current!.number} ` +
      'of their own: the writes of one of them will be lost'
    );
  }
  if (fenceReason !== null) return `${own.name} is ${own.state}: ${fenceReason}`;
  // A failover normally needs no answer from the old primary, because a replica has every write that it
  // confirmed. If a disk may have been rolled back, the old primary must answer too.
  const isSure = rolledBackTargets([own, ...peers]).length === 0;
  // A member that is no holder has no acknowledged write that the holders lack.
  const holders = arbiter?.reading.kind === 'current' ? arbiter.reading.record.holders : undefined;
  const unreachableMembers = members.filter(
    (member) =>
      (holders?.includes(member.nodeId) ?? true) &&
      member.nodeId !== own.nodeId &&
      !answers.has(member.nodeId) &&
      !(isSure && member.nodeId === primaryNodeId),
  );
  // A wiped node's old id never answers. If that node is the target and the only replica, do not wait for it.
  // The node's new data came from the primary, so it includes everything that the node had before.
  const silent =
    answers.size === 0 && unreachableMembers.every((member) => isFormerSelf(facts, member))
      ? []
      : unreachableMembers;
  // A primary that promotes itself may ignore one silent node that has been removed from the cluster.
  // Replicas that voted for that node have paused replication, and only a later epoch ends their votes.
  const isForgotten =
    isSure &&
    own.state === 'primary' &&
    silent.length === 1 &&
    own.members.every(({ nodeId }) => nodeId !== silent[0]!.nodeId);
  if (silent.length > 0 && !isForgotten) {
    const nodes = [own, ...peers, ...facts.newcomers];
    const names = silent
      .map((member) =>
        nodes.some((node) => isInPlaceOf(node, member))
          ? `what ${member.name} (${member.url}) was before it lost its data`
          : `${member.name} (${member.url})`,
      )
      .join(', ');
    return (
      `${names} can't be asked, and may hold operations that ${own.name} lacks: ` +
      `bring ${silent.length === 1 ? 'it' : 'them'} back and run this again`
    );
  }
  const laterWitness = [own, ...peers].find(
    (peer) => peer.heard !== null && peer.heard.epoch.number > own.history.current!.number,
  );
  if (laterWitness !== undefined) {
    return (
      `${laterWitness.name} has heard of epoch ${laterWitness.heard!.epoch.number}, ` +
      `but ${own.name} has none of that epoch's writes`
    );
  }
  if (mayHaveGoneOnAlone(facts) && lastInStepMs(facts) === undefined) {
    return (
      `${own.name} was not in step when it last heard from the primary, or has restarted since, so the primary ` +
      `may have acknowledged writes after ${positionOf(own, own.end.lsn)} alone: start the primary again to keep them`
    );
  }
  return null;
}

/** Returns true if `node` looks like the member `former` after a wipe. */
function isInPlaceOf(node: PeerState, former: Member): boolean {
  return node.nodeId !== former.nodeId && node.name === former.name && node.url === former.url;
}

/**
 * Returns true if `member` is the target's old id from before it lost its data. An old id confirms nothing,
 * so once all members have confirmed the new one (`isSettled`), `member` must be a different node.
 */
function isFormerSelf({ own, primaryNodeId }: PromotionFacts, member: Member): boolean {
  return (
    member.nodeId !== primaryNodeId &&
    isInPlaceOf(own, member) &&
    own.members.some(({ nodeId, isSettled }) => nodeId === own.nodeId && isSettled !== true)
  );
}

/**
 * Returns true if the target has the latest primary's member list, which names them both. A node that has
 * only downloaded a snapshot lacks it, and does not know whom to ask for votes.
 */
function isListed({ own, primaryNodeId }: PromotionFacts): boolean {
  const isMember = (nodeId: string): boolean => own.members.some((member) => member.nodeId === nodeId);
  return primaryNodeId !== null && isMember(primaryNodeId) && isMember(own.nodeId);
}

/** A primary's own replicas do not block its failover to itself, although they still stream. */
function isOwnFollower({ own }: PromotionFacts, peer: PeerState): boolean {
  return own.state === 'primary' && peer.heard?.primaryNodeId === own.nodeId;
}

/** Returns the peer that is furthest ahead of the target, if any is ahead. */
function furthest({ own, answers }: PromotionFacts): PeerState | undefined {
  let found: PeerState | undefined;
  for (const peer of answers.values()) {
    const { kind } = judgePeer(own, peer);
    if (kind !== 'ahead' && kind !== 'superseded') continue;
    if (found === undefined || isFurther(peer, found)) found = peer;
  }
  return found;
}

function isFurther(one: PeerState, other: PeerState): boolean {
  const byEpoch = one.history.current!.number - other.history.current!.number;
  return byEpoch === 0 ? one.end.lsn > other.end.lsn : byEpoch > 0;
}

function highestAnnounced({ own, answers }: PromotionFacts): number {
  const epochId = own.history.current?.id;
  let lsn = own.end.lsn;
  for (const peer of [own, ...answers.values()]) {
    if (peer.heard !== null && peer.heard.epoch.id === epochId) lsn = Math.max(lsn, peer.heard.lsn);
    if (peer.history.current?.id === epochId) lsn = Math.max(lsn, peer.end.lsn);
  }
  return lsn;
}

function hasLaterVote({ own, answers }: PromotionFacts): boolean {
  const number = own.history.current?.number ?? 0;
  return [...answers.values()].some(
    (peer) =>
      peer.clusterId === own.clusterId &&
      peer.promises.some(({ kind, epoch }) => kind === 'failover' && epoch.number > number),
  );
}

/** Returns true if the primary has a problem that only a new epoch ends. */
function isStuck({ own, isArchiveContested }: PromotionFacts): boolean {
  return own.failover?.isStuck === true || isArchiveContested === true;
}

/**
 * Returns null if `--force` and `--accept-loss` override the refusal, and otherwise the refusal to report.
 */
function judgeForce(
  facts: PromotionFacts,
  announcedLsn: number,
  refusal: PromotionRefusal,
): PromotionRefusal | null {
  const { acceptLoss } = facts.options;
  if (refusal.code === 'not-ready' || refusal.code === 'promotion-under-way') return refusal;
  const loss = lossByForce(facts, announcedLsn);
  if (isAccepted(loss, acceptLoss)) return null;
  const why =
    loss === 'unknown'
      ? 'the number of operations that a forced failover would lose is unknown'
      : `${counted(loss, 'operation')} would be given up, --accept-loss allows ${acceptLoss ?? 'none'}`;
  return { ...refusal, message: `${refusal.message}; ${why}`, command: forceCommand(facts, announcedLsn) };
}

export function isAccepted(loss: number | 'unknown', acceptLoss: PromoteOptions['acceptLoss']): boolean {
  return acceptLoss === 'unknown' || (acceptLoss !== null && loss !== 'unknown' && loss <= acceptLoss);
}

function forcedWarnings(facts: PromotionFacts, overridden: PromotionRefusal): string[] {
  const { own, members, answers, primaryNodeId } = facts;
  const replicas = members.filter((member) => member.nodeId !== primaryNodeId);
  const asked = replicas.filter((member) => member.nodeId === own.nodeId || answers.has(member.nodeId));
  const warnings = [`overridden: ${overridden.message}`];
  if (facts.isReadReplica === true) {
    warnings.push(`${own.name} becomes a member: if its configuration sets readReplica, remove that option`);
  }
  if (asked.length < replicas.length) {
    // Tell the operator which writes survive. If 2 replicas are silent, a write that 3 confirmed is on one
    // that answered. The target has it too, unless that replica is ahead.
    const hasMost = [...answers.values()].every(
      (peer) => !['ahead', 'superseded', 'conflict'].includes(judgePeer(own, peer).kind),
    );
    const safe = hasMost ? `: writes at ack > ${replicas.length - asked.length} are safe` : '';
    warnings.push(
      `${asked.length} of ${replicas.length} replicas answered${safe}; ` +
        `other writes after ${positionOf(own, own.end.lsn)} may be only on nodes that did not answer`,
    );
  }
  return warnings;
}

function forceCommand(facts: PromotionFacts, announcedLsn: number): string {
  return `${COMMANDS.promote} ${facts.own.url} --force --accept-loss ${lossByForce(facts, announcedLsn)}`;
}

/**
 * Counts the operations that a forced failover would lose. The LSNs of different epochs can't be compared.
 */
function lossByForce(facts: PromotionFacts, announcedLsn: number): number | 'unknown' {
  const { own } = facts;
  const better = furthest(facts);
  const isCounted =
    (better === undefined || better.history.current!.id === own.history.current!.id) &&
    whyUncounted(facts) === null;
  return isCounted ? announcedLsn - own.end.lsn : 'unknown';
}

function refuse(code: string, message: string): PromotionRefusal {
  return { code, message, betterUrl: null, command: null };
}

export function positionOf(peer: PeerState, lsn: number): string {
  const epoch = peer.history.epochAt(lsn) ?? peer.history.current;
  return epoch === undefined
    ? 'nothing'
    : formatPosition({ epochNumber: epoch.number, epochTag: epochTagOf(epoch.id), lsn });
}

function plannedMembers(facts: PromotionFacts): readonly PlannedMember[] {
  return facts.members.map((member) =>
    member.nodeId === facts.own.nodeId
      ? planned(facts.own, facts)
      : (plannedById(member.nodeId, facts) ?? unanswered(member)),
  );
}

function plannedById(nodeId: string | null, facts: PromotionFacts): PlannedMember | null {
  if (nodeId === null) return null;
  const answer = nodeId === facts.own.nodeId ? facts.own : facts.answers.get(nodeId);
  if (answer !== undefined) return planned(answer, facts);
  const member = facts.members.find((each) => each.nodeId === nodeId);
  return member === undefined ? null : unanswered(member);
}

function unanswered(member: Member): PlannedMember {
  return {
    nodeId: member.nodeId,
    name: member.name,
    url: member.url,
    role: null,
    state: null,
    position: null,
    behindTarget: null,
  };
}

function planned(peer: PeerState, { own }: PromotionFacts): PlannedMember {
  const { kind } = judgePeer(own, peer);
  const isComparable = peer.nodeId === own.nodeId || kind === 'same-epoch' || kind === 'ahead';
  return {
    nodeId: peer.nodeId,
    name: peer.name,
    url: peer.url,
    role: roleOf(peer),
    state: peer.state,
    position: positionOf(peer, peer.end.lsn),
    behindTarget: isComparable ? own.end.lsn - peer.end.lsn : null,
  };
}

function roleOf(peer: PeerState): string {
  if (peer.state === 'unknown') return 'unknown';
  return isPrimary(peer) ? 'primary' : 'replica';
}
