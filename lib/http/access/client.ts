import type { AccessGuard } from './access-guard.ts';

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
   * Returns the guard that checks access tokens against the current list. A request that has waited must
   * check its token again, because the token may have been revoked during the wait.
   */
  access(): AccessGuard;
}
