/** What nodes tell each other about themselves: the evidence on which every change of role rests. */
import {
  EpochHistory,
  type Epoch,
  type EpochRef,
  type LogPoint,
  isEpochRef,
} from '../../protocol/epoch-history.ts';
import { ShiplogError } from '../../base/errors.ts';
import { isId } from '../../base/id.ts';
import { MEMBER_NAME, MEMBER_URL, type Member, parseMembers } from '../membership/member-list.ts';
import { type RoleState, isRoleState } from '../role-machine.ts';
import type { Vote, HeardPosition } from './vote-book.ts';

export interface PeerState {
  readonly nodeId: string;
  readonly name: string;
  readonly url: string;
  /**
   * A state that a later release has added is `unknown`. Such a peer is not followed, and may be taking
   * writes. Its history and its promises count: ignoring the peer would hide a later epoch.
   */
  readonly state: RoleState | 'unknown';
  /** Null while it belongs to no cluster yet. */
  readonly clusterId: string | null;
  /** Epoch history up to `end`. */
  readonly history: EpochHistory;
  /** Durable end of its log, also while it fetches a snapshot. */
  readonly end: LogPoint;
  /** True where its log ends with an epoch-end record. */
  readonly isEnded: boolean;
  /** False while it has no consistent state to serve. */
  readonly isReady: boolean;
  /** True while a stream from its upstream is alive, and the primary's heartbeats come through it. */
  readonly isFollowing: boolean;
  readonly promises: readonly Vote[];
  /**
   * Highest number that it has ever promised itself for, or that others have promised to it. Infinite where
   * an older version does not say.
   */
  readonly promisedMax: number;
  readonly heard: HeardPosition | null;
  readonly members: readonly Member[];
  /** Wall clock at which its process began. Absent where an older version does not say. */
  readonly startedMs?: number;
  /** Wall clock at which it became the primary on a copied data directory; absent where it is no copy. */
  readonly copiedMs?: number;
  /** The time by which keys expire, where some do, and the node knows it. */
  readonly timeMs?: number;
}

/**
 * Has the target of a promise lost what it knew of that epoch? It has written the number down before anybody
 * promised it anything, so its disk is an older copy by now. The epoch may have been opened, and others may
 * hold what it confirmed.
 */
export function hasForgotten(target: PeerState, epoch: EpochRef): boolean {
  return target.promisedMax < epoch.number && target.history.find(epoch.id) === undefined;
}

/**
 * Of these nodes, those which have forgotten an epoch that one of them is promised to them for. Who answered
 * before such a promise was made may be among them.
 */
export function forgetfulTargets(peers: readonly PeerState[]): readonly PeerState[] {
  const promises = peers.flatMap((peer) => peer.promises.filter(({ kind }) => kind === 'failover'));
  return peers.filter((peer) =>
    promises.some(({ epoch, targetNodeId }) => targetNodeId === peer.nodeId && hasForgotten(peer, epoch)),
  );
}

/** Does the first know only of an earlier position of the primary than the second? */
export function hasHeardLess(first: PeerState, second: PeerState): boolean {
  const [one, other] = [lastHeard(first), lastHeard(second)];
  return one.number === other.number ? one.lsn < other.lsn : one.number < other.number;
}

/** What has come is written down as heard only where the log came later. */
function lastHeard({ history, end, heard }: PeerState): { readonly number: number; readonly lsn: number } {
  const number = history.current?.number ?? 0;
  if (heard === null || heard.epoch.number < number) return { number, lsn: end.lsn };
  return {
    number: heard.epoch.number,
    lsn: heard.epoch.number > number ? heard.lsn : Math.max(heard.lsn, end.lsn),
  };
}

export function encodePeerState(state: PeerState): Record<string, unknown> {
  return { ...state, history: state.history.toJSON() };
}

/** @throws ShiplogError `peer-protocol` for anything that is not a state. */
export function parsePeerState(value: unknown): PeerState {
  const state = value as Record<string, unknown> | null;
  if (typeof state !== 'object' || state === null) throw wrong('an object');
  const { nodeId, name, url, clusterId, history, end } = state;
  if (!isId(nodeId) || !isName(name) || !isUrl(url) || typeof state['state'] !== 'string') {
    throw wrong('who it is');
  }
  if (clusterId !== null && !isId(clusterId)) throw wrong('its cluster');
  const members = parseMembers(state['members']);
  if (members === undefined) throw wrong('its members');
  if (!isLogPoint(end)) throw wrong('the end of its log');
  return {
    nodeId,
    name,
    url,
    state: isRoleState(state['state']) ? state['state'] : 'unknown',
    clusterId,
    history: parseHistory(history),
    end: { lsn: end.lsn, chain: end.chain },
    isEnded: state['isEnded'] === true,
    isReady: state['isReady'] === true,
    isFollowing: state['isFollowing'] === true,
    promises: parsePromises(state['promises']),
    promisedMax: isLsn(state['promisedMax']) ? state['promisedMax'] : Infinity,
    heard: state['heard'] === null ? null : parseHeard(state['heard']),
    members,
    ...(isLsn(state['startedMs']) && { startedMs: state['startedMs'] }),
    ...(isLsn(state['copiedMs']) && { copiedMs: state['copiedMs'] }),
    ...(isLsn(state['timeMs']) && { timeMs: state['timeMs'] }),
  };
}

export function parseHistory(value: unknown): EpochHistory {
  try {
    return new EpochHistory((value as readonly unknown[]).map(parseEpoch));
  } catch (error) {
    throw new ShiplogError('peer-protocol', 'the peer sent an epoch history that is none', { cause: error });
  }
}

function parseEpoch(value: unknown): Epoch {
  const { firstLsn, lastLsn, endChain } = value as Partial<Record<keyof Epoch, unknown>>;
  const isWhole =
    isEpochRef(value) &&
    isLsn(firstLsn) &&
    (lastLsn === null || isLsn(lastLsn)) &&
    (endChain === null || Number.isSafeInteger(endChain));
  if (!isWhole) throw wrong('its epochs');
  return { number: value.number, id: value.id, firstLsn, lastLsn, endChain: endChain as number | null };
}

/** What it is made of and nothing else: it goes to the disk, and to others. */
export function parsePromise(value: unknown): Vote {
  const { kind, epoch, targetNodeId, targetUrl } = (value ?? {}) as Partial<Record<keyof Vote, unknown>>;
  if (
    (kind !== 'failover' && kind !== 'switchover') ||
    !isEpochRef(epoch) ||
    !isId(targetNodeId) ||
    !isUrl(targetUrl)
  ) {
    throw wrong('a promise');
  }
  return { kind, epoch: { number: epoch.number, id: epoch.id }, targetNodeId, targetUrl };
}

function parsePromises(value: unknown): readonly Vote[] {
  if (!Array.isArray(value)) throw wrong('its promises');
  return value.map(parsePromise);
}

function parseHeard(value: unknown): HeardPosition {
  const { epoch, lsn, primaryNodeId } = (value ?? {}) as Partial<Record<keyof HeardPosition, unknown>>;
  if (!isEpochRef(epoch) || !isLsn(lsn) || !isId(primaryNodeId)) throw wrong('what it heard of the primary');
  return { epoch: { number: epoch.number, id: epoch.id }, lsn, primaryNodeId };
}

function isName(value: unknown): value is string {
  return typeof value === 'string' && MEMBER_NAME.test(value);
}

function isUrl(value: unknown): value is string {
  return typeof value === 'string' && MEMBER_URL.test(value);
}

function isLsn(value: unknown): value is number {
  return Number.isSafeInteger(value) && (value as number) >= 0;
}

function isLogPoint(value: unknown): value is LogPoint {
  const point = value as Partial<LogPoint> | null | undefined;
  return (
    typeof point === 'object' &&
    point !== null &&
    Number.isSafeInteger(point.lsn) &&
    Number.isSafeInteger(point.chain)
  );
}

function wrong(what: string): ShiplogError {
  return new ShiplogError('peer-protocol', `the peer sent a state that does not say ${what}`);
}
