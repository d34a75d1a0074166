import type { AccessGuard } from '../access/access-guard.ts';

/**
 * The client that sent a request. A waiting request uses this to learn whether the client is still connected
 * and still authorized.
 */
export interface Client {
  /** This is true once the client has disconnected, and so will not read the response. */
  readonly isGone: boolean;
  /** Calls `listener` when the client disconnects. Returns a function that removes the listener. */
  onGone(listener: () => void): () => void;
  /**
   * Returns the current guard that checks access tokens. Check the token again after a wait, because it may
   * have been revoked meanwhile.
   */
  access(): AccessGuard;
}
