/** The state that nodes report to each other. Every change of role is decided from these states. */
import * as v from 'valibot';
import { ShiplogError } from '../../base/errors.ts';
import { ID, WHOLE_NUMBER, validated } from '../../base/schema.ts';
import { EpochHistory, type EpochRef, type LogPoint } from '../../protocol/epoch-history.ts';
import { FAILOVER_REPORT, type FailoverReport } from '../record/failover-report.ts';
import { MEMBERS, MEMBER_NAME, MEMBER_URL, type Member } from '../membership/member-list.ts';
import { type RoleState, isRoleState } from '../role-machine.ts';
import {
  ANNOUNCED_POSITION,
  EPOCH_REF,
  type AnnouncedPosition,
  VOTE,
  type Vote,
} from '../votes/vote-book.ts';

export interface PeerState {
  readonly nodeId: string;
  readonly name: string;
  readonly url: string;
  /**
   * `unknown` stands for a state of a newer release. This node does not follow such a peer, and assumes that
   * it may be taking writes. Its history and votes still count, because they may reveal a later epoch.
   */
  readonly state: RoleState | 'unknown';
  /** Null if the peer has not joined a cluster yet. */
  readonly clusterId: string | null;
  /** The peer's epoch history up to `end`. */
  readonly history: EpochHistory;
  /** The durable end of the peer's log. The peer reports it even while it fetches a snapshot. */
  readonly end: LogPoint;
  /** True if the peer's log ends with an epoch-end record. */
  readonly isEnded: boolean;
  /** True if the peer has consistent data to serve. */
  readonly isReady: boolean;
  /** True if the peer has recently heard from the primary, directly or through other replicas. */
  readonly isFollowing: boolean;
  /** The peer's votes for promotions that have neither succeeded nor been withdrawn. */
  readonly promises: readonly Vote[];
  /**
   * The highest epoch number that the peer has ever voted for, even for itself. A number that is too low
   * reveals a disk that was rolled back.
   */
  readonly promisedMax: number;
  /** The last log position that the primary announced to the peer. The peer's own log may end before it. */
  readonly heard: AnnouncedPosition | null;
  /**
   * The time of the primary's last heartbeat, if the peer was in step when it last heard from the primary of
   * its epoch, and has run since.
   */
  readonly inStepAtMs?: number;
  readonly members: readonly Member[];
  /** The wall-clock time at which the peer's process started, which tells clones apart. */
  readonly startedMs?: number;
  /**
   * The wall-clock time at which the peer took over a copied data directory as the primary, if it did. It
   * helps to decide which of two clones stays the primary.
   */
  readonly copiedMs?: number;
  /** Cluster time. It is absent if the peer does not know it. */
  readonly timeMs?: number;
  /** Absent if the peer has no arbiter. */
  readonly failover?: FailoverReport;
}

const INTEGER = v.pipe(v.number(), v.safeInteger());
const NODE_URL = v.pipe(v.string(), v.regex(MEMBER_URL));
const FLAG = v.fallback(v.boolean(), false);
const OPTIONAL_NUMBER = v.fallback(v.optional(WHOLE_NUMBER), undefined);

const PEER_VOTE = v.object({ ...VOTE.entries, targetUrl: NODE_URL });

const EPOCHS = v.array(
  v.object({
    ...EPOCH_REF.entries,
    firstLsn: WHOLE_NUMBER,
    lastLsn: v.nullable(WHOLE_NUMBER),
    endChain: v.nullable(INTEGER),
  }),
);

const PEER_STATE = v.object({
  nodeId: ID,
  name: v.pipe(v.string(), v.regex(MEMBER_NAME)),
  url: NODE_URL,
  state: v.string(),
  clusterId: v.nullable(ID),
  members: MEMBERS,
  end: v.object({ lsn: INTEGER, chain: INTEGER }),
  history: v.optional(v.unknown()),
  isEnded: FLAG,
  isReady: FLAG,
  isFollowing: FLAG,
  promises: v.array(PEER_VOTE),
  promisedMax: WHOLE_NUMBER,
  heard: v.nullable(ANNOUNCED_POSITION),
  inStepAtMs: OPTIONAL_NUMBER,
  startedMs: OPTIONAL_NUMBER,
  copiedMs: OPTIONAL_NUMBER,
  timeMs: OPTIONAL_NUMBER,
  failover: v.fallback(v.optional(FAILOVER_REPORT), undefined),
});

/** The words for each field in error messages. */
const FIELD_WORDS = new Map<unknown, string>([
  ['clusterId', 'its cluster'],
  ['members', 'its members'],
  ['end', 'the end of its log'],
  ['promises', 'its votes'],
  ['heard', 'what it heard of the primary'],
]);

/**
 * Returns true if `target` has no record of its own attempt to open `epoch`.
 *
 * A node saves each attempt before it asks for votes, so its disk must have been rolled back. Before that, it
 * may have become the primary and acknowledged writes that other nodes still have.
 */
export function hasLostEpoch(target: PeerState, epoch: EpochRef): boolean {
  return target.promisedMax < epoch.number && target.history.find(epoch.id) === undefined;
}

/**
 * Returns the peers that have no record of a promotion for which they got a vote (see `hasLostEpoch`). This
 * is a false alarm if a peer reported its state just before it asked for votes.
 */
export function rolledBackTargets(peers: readonly PeerState[]): readonly PeerState[] {
  const votes = peers.flatMap((peer) => peer.promises.filter(({ kind }) => kind === 'failover'));
  return peers.filter((peer) =>
    votes.some(({ epoch, targetNodeId }) => targetNodeId === peer.nodeId && hasLostEpoch(peer, epoch)),
  );
}

export function knowsOlderPosition(first: PeerState, second: PeerState): boolean {
  const [one, other] = [latestKnownPosition(first), latestKnownPosition(second)];
  return one.number === other.number ? one.lsn < other.lsn : one.number < other.number;
}

/** `heard` alone is not enough, because a node stops saving it once its log has caught up. */
function latestKnownPosition({ history, end, heard }: PeerState): {
  readonly number: number;
  readonly lsn: number;
} {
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

/** @throws ShiplogError `peer-protocol` if the value is not a valid state. */
export function parsePeerState(value: unknown): PeerState {
  const result = v.safeParse(PEER_STATE, value, { abortEarly: true });
  if (!result.success) {
    const field = result.issues[0].path?.[0].key;
    throw invalidState(field === undefined ? 'an object' : (FIELD_WORDS.get(field) ?? 'who it is'));
  }
  const { state, history, inStepAtMs, startedMs, copiedMs, timeMs, failover, ...rest } = result.output;
  return {
    ...rest,
    state: isRoleState(state) ? state : 'unknown',
    history: parseHistory(history),
    ...(inStepAtMs !== undefined && { inStepAtMs }),
    ...(startedMs !== undefined && { startedMs }),
    ...(copiedMs !== undefined && { copiedMs }),
    ...(timeMs !== undefined && { timeMs }),
    ...(failover !== undefined && { failover }),
  };
}

function parseHistory(value: unknown): EpochHistory {
  try {
    return new EpochHistory(v.parse(EPOCHS, value));
  } catch (error) {
    throw new ShiplogError('peer-protocol', 'the peer sent an invalid epoch history', { cause: error });
  }
}

/**
 * Drops unknown fields, because the vote is saved and sent to other nodes.
 * @throws ShiplogError `peer-protocol` if the value is not a valid vote.
 */
export function parseVote(value: unknown): Vote {
  const vote = validated(PEER_VOTE, value);
  if (vote === undefined) throw invalidState('a vote');
  return vote;
}

function invalidState(what: string): ShiplogError {
  return new ShiplogError('peer-protocol', `the peer sent a state that does not say ${what}`);
}
