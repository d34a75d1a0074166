/** Derives the members table from one node's status. Only the primary knows the lag of other replicas. */
import type { LimitedStatus, MemberStatus, NodeStatus } from '../protocol/status-document.ts';

type ShownStatus = NodeStatus | LimitedStatus;

export interface MemberRow extends Pick<MemberStatus, 'name' | 'url'>, Lag {
  readonly isOwn: boolean;
  readonly role: string;
}

interface Lag {
  readonly lag: string;
  readonly tone: 'good' | 'bad' | '';
}

const READ_REPLICA = 'read replica';
const BEHIND_MS = 1_000;
const AWAY: Lag = { lag: 'not connected', tone: 'bad' };
const NONE: Lag = { lag: '–', tone: '' };

export function memberRows(status: ShownStatus): readonly MemberRow[] {
  const { members, nodeId: ownId } = status;
  const all: readonly MemberStatus[] = members.some(({ nodeId }) => nodeId === ownId)
    ? members
    : [...members, status];
  const rows = all.map((member) => ({
    name: member.name,
    url: member.url,
    isOwn: member.nodeId === ownId,
    ...standingOf(member, status),
  }));
  // A read replica is in no member list, and does not tell its upstream its URL.
  const readReplicas = status.followers
    .filter(({ readReplica }) => readReplica === true)
    .map((follower) => ({
      name: follower.name,
      url: '',
      isOwn: false,
      role: READ_REPLICA,
      ...lagOf(follower),
    }));
  return [...rows, ...readReplicas];
}

/** Returns the lag of a primary's slowest follower, or a replica's own lag. */
export function lagMsOf({ role, followers, upstream }: ShownStatus): number | null {
  return role === 'primary' ? Math.max(0, ...followers.map(({ lagMs }) => lagMs)) : (upstream?.lagMs ?? null);
}

export function warningsOf(status: ShownStatus): readonly string[] {
  const { role, upstream, fence, table, salvage, doubt, failover } = status;
  const remedy =
    failover?.isPossible === true
      ? 'If the primary is gone, a replica takes over within seconds.'
      : 'If the primary is gone for good, run shiplog promote.';
  return [
    role === 'replica' && upstream?.connected === false && `No connection to ${upstream.url}. ${remedy}`,
    doubt === 'alone' && 'This primary hears of no replica.',
    ...(failover?.obstacles ?? []).map(({ reason }) => `No automatic failover now: ${reason}.`),
    fence !== null && `Out of service: ${fence.reason}`,
    table.verdict === 'damaged' && `The table is damaged: ${table.reason}`,
    salvage.length > 0 && 'A failover left writes behind: run shiplog salvage show.',
  ].filter((text) => text !== false);
}

/** Returns a sentence that says that automatic failover is ready, or an empty string if it is not. */
export function failoverReadinessOf({ failover }: ShownStatus): string {
  return failover?.isPossible === true
    ? `Automatic failover is ready, as far as this node sees. Arbiter: ${failover.arbiter}`
    : '';
}

function standingOf({ nodeId, url }: MemberStatus, status: ShownStatus): Lag & Pick<MemberRow, 'role'> {
  const { role, upstream, followers, members, inStep } = status;
  if (nodeId === status.nodeId) {
    return {
      role: status.readReplica === true ? READ_REPLICA : role,
      ...(role === 'primary' ? NONE : lagOf(upstream && { ...upstream, inStep })),
    };
  }
  if (role === 'primary') {
    return { role: 'replica', ...lagOf(followers.find((follower) => follower.nodeId === nodeId)) };
  }
  // A replica's status does not name the primary, so the console infers which member is the primary:
  // - If the replica is missing from the member list, it is a read replica. The primary is unknown.
  // - If the list has only one other member, that member is the primary.
  // - Otherwise the primary is the member whose URL the replica follows.
  const others = members.filter((member) => member.nodeId !== status.nodeId);
  const primary =
    others.length === members.length
      ? undefined
      : others.find((member) => others.length === 1 || member.url === upstream?.url);
  if (primary?.url === url) return { role: 'primary', ...(upstream?.connected === true ? NONE : AWAY) };
  return { role: primary === undefined ? 'unknown' : 'replica', lag: "see the primary's page", tone: '' };
}

function lagOf(
  replica:
    | { readonly connected: boolean; readonly inStep: boolean; readonly lagMs: number | null }
    | null
    | undefined,
): Lag {
  if (replica?.connected !== true || replica.lagMs === null) return AWAY;
  if (replica.inStep) return { lag: 'in step', tone: 'good' };
  return replica.lagMs < BEHIND_MS
    ? { lag: `${replica.lagMs} ms`, tone: '' }
    : { lag: `${Math.round(replica.lagMs / 1_000)} s behind`, tone: 'bad' };
}
