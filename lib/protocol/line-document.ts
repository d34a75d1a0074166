/**
 * The polls with which a gateway keeps the places of its blocked commands on the primary. A poll is a `RedisRequest`
 * without transactions. This is an inner protocol: lib/redis/blocking/README.md has its rules.
 */
import type { DeclineReason, RedisResults } from './redis-document.ts';

/**
 * The primary answers a poll after this time, even if no place has an outcome. That leaves a slow machine most of a
 * session's life, and of the time after which Shiplog's client tries another node.
 */
export const POLL_HOLD_MS = 500;
/** A session and its places end this long after its last poll has arrived. */
export const SESSION_LIFE_MS = 2_000;
/** A poll brings at most this many new places. */
export const POLL_PLACES_MAX = 256;

export interface LinePoll {
  /** A primary that does not know this session ignores the poll, and names a new session. */
  readonly session: string;
  /** The polls of a session count from 1. A number that has come before ends the session, and so does 0. */
  readonly number: number;
  readonly places: readonly PlaceDocument[];
  /** The ids of the places that have to end. */
  readonly withdrawals: readonly string[];
  /** These places stand for further blocked commands, which have none of their own. Only the figures of queues use this. */
  readonly crowds?: readonly { readonly id: string; readonly count: number }[];
}

export interface PlaceDocument {
  /** The idempotency key of the place. */
  readonly id: string;
  /**
   * The JSON of a `RedisRequest` with one blocking command. The place's record answers this text as a request of its
   * own too, so a primary of any release can tell the outcome.
   */
  readonly request: string;
  /** How long the command has been waiting. The lines are in this order. */
  readonly waitedMs: number;
  /** True if an earlier session may have had the place, so that it may have a record. */
  readonly isRepeated: boolean;
}

export interface LineAnswer {
  /** If this differs from the poll's session, the gateway has to present all its places again. It may be empty. */
  readonly session: string;
  /** The primary sends each outcome once. */
  readonly outcomes: readonly (readonly [id: string, outcome: PlaceOutcome])[];
}

/** Null says that the place has ended without a reply. */
export type PlaceOutcome = RedisResults | { readonly declined: DeclineReason } | null;

/** This poll ends the session that it names, and gets a new one. */
export function emptyPoll(session: string): LinePoll {
  return { session, number: 0, places: [], withdrawals: [] };
}
