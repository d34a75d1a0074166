/**
 * The long polls with which a gateway registers its blocked clients (BLPOP and the like) as waiters on the
 * primary, and receives their replies. A poll is a `RedisRequest` without transactions. This protocol is
 * internal: see lib/redis/gateway/blocking/README.md.
 */
import type { DeclineReason, RedisResults } from './redis-document.ts';

/**
 * The primary responds to a poll after this time, even if no waiter has a result. It is well below both the
 * session timeout and the time after which Shiplog's client tries another node, to allow for slow machines.
 */
export const POLL_HOLD_MS = 500;
/**
 * A gateway's session expires, with all its registered waiters, this long after its last poll has arrived.
 */
export const SESSION_LIFE_MS = 2_000;
/** One poll registers at most this many new waiters. */
export const POLL_REGISTRATIONS_MAX = 256;

export interface WaitQueuePoll {
  /** The session id. A primary that does not know it ignores the poll, and responds with a new id. */
  readonly session: string;
  /** The poll's sequence number in its session, from 1. A repeated number or 0 ends the session. */
  readonly number: number;
  /** The waiters to register, one for each blocked command. */
  readonly places: readonly RegistrationDocument[];
  /** The ids of the registered waiters to cancel. */
  readonly withdrawals: readonly string[];
  /**
   * For each registered waiter that represents several blocked clients, the number of additional clients.
   * Used only for queue statistics.
   */
  readonly crowds?: readonly { readonly id: string; readonly count: number }[];
}

export interface RegistrationDocument {
  /** The id of the registered waiter, which is also its idempotency key. */
  readonly id: string;
  /**
   * The JSON of a `RedisRequest` with one blocking command. Sent as an ordinary request, the same text
   * matches the waiter's idempotency record, so a primary of any release can report the outcome.
   */
  readonly request: string;
  /** How long the client has been blocked. The primary orders its wait queues by this time. */
  readonly waitedMs: number;
  /**
   * True if an earlier session may have registered this waiter, so that it may have an idempotency record.
   */
  readonly isRepeated: boolean;
}

export interface WaitQueueAnswer {
  /**
   * The session id, which may be empty. If it differs from the poll's, the gateway must register all its
   * waiters again.
   */
  readonly session: string;
  /** The results of registered waiters. The primary sends each result only once. */
  readonly outcomes: readonly (readonly [id: string, outcome: RegistrationOutcome])[];
}

/** The result for a registered waiter. Null means that the registration has ended without a reply. */
export type RegistrationOutcome = RedisResults | { readonly declined: DeclineReason } | null;

/** Returns a poll that ends the given session, and asks for a new session. */
export function emptyPoll(session: string): WaitQueuePoll {
  return { session, number: 0, places: [], withdrawals: [] };
}
