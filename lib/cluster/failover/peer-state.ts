/** Defines the state that nodes report to each other. Every change of role is decided from these states. */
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
   * The peer's role state, or `unknown` for a state that a later release has added. Such a peer may be taking
   * writes, and is not followed. Its history and votes still count, because ignoring them could hide a later
   * epoch.
   */
  readonly state: RoleState | 'unknown';
  /** The id of the peer's cluster, or null if the peer has not joined one yet. */
  readonly clusterId: string | null;
  /** The peer's epoch history up to `end`. */
  readonly history: EpochHistory;
  /** The durable end of the peer's log. The peer reports it even while it fetches a snapshot. */
  readonly end: LogPoint;
  /** True if the peer's log ends with an epoch-end record. */
  readonly isEnded: boolean;
  /** True if the peer has consistent data to serve. */
  readonly isReady: boolean;
  /** True while the peer has a live stream from its upstream that carries the primary's heartbeats. */
  readonly isFollowing: boolean;
  readonly promises: readonly Vote[];
  /**
   * The highest epoch number that the peer has ever voted for, including its votes for itself. It is infinite
   * if the peer runs release 0.4, which does not report it.
   */
  readonly promisedMax: number;
  readonly heard: HeardPosition | null;
  readonly members: readonly Member[];
  /**
   * The wall-clock time at which the peer's process started. It distinguishes two processes with the same
   * node id. Releases before 0.6 do not report it.
   */
  readonly startedMs?: number;
  /**
   * The wall-clock time at which the peer became the primary on a copied data directory. It is absent if the
   * directory is not a copy.
   */
  readonly copiedMs?: number;
  /**
   * The cluster time, by which keys expire. It is absent if no key expires or the peer does not know the
   * time.
   */
  readonly timeMs?: number;
}

/**
 * Returns true if the target of a vote has lost its record of the vote's epoch. A target saves the epoch
 * number before it asks for votes, so its disk must have been rolled back. It may have opened the epoch, and
 * other nodes may hold writes that it acknowledged.
 */
export function hasForgotten(target: PeerState, epoch: EpochRef): boolean {
  return target.promisedMax < epoch.number && target.history.find(epoch.id) === undefined;
}

/**
 * Returns the peers that have lost their record of an epoch for which one of the given peers has voted. A
 * peer whose state predates the vote is a false positive.
 */
export function forgetfulTargets(peers: readonly PeerState[]): readonly PeerState[] {
  const promises = peers.flatMap((peer) => peer.promises.filter(({ kind }) => kind === 'failover'));
  return peers.filter((peer) =>
    promises.some(({ epoch, targetNodeId }) => targetNodeId === peer.nodeId && hasForgotten(peer, epoch)),
  );
}

/** Returns true if `first` knows only an earlier position of the primary than `second` does. */
export function hasHeardLess(first: PeerState, second: PeerState): boolean {
  const [one, other] = [lastHeard(first), lastHeard(second)];
  return one.number === other.number ? one.lsn < other.lsn : one.number < other.number;
}

/**
 * Returns the latest position of the primary that a node knows. The log counts too, because an announced
 * position is saved only if the log lags behind it.
 */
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

/**
 * Validates a peer's state.
 * @throws ShiplogError `peer-protocol` if the value is not a valid state.
 */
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
