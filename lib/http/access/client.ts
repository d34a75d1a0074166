import type { AccessGuard } from './access-guard.ts';

/** Tells a waiting request whether its client is still connected and authorized. */
export interface Client {
  /** This is true once the client has disconnected, and so will not read the response. */
  readonly isGone: boolean;
  /** Calls `listener` when the client disconnects. Returns a function that removes the listener. */
  onGone(listener: () => void): () => void;
  /** Returns the current guard. After a wait, a request must check its token again: it may be revoked. */
  access(): AccessGuard;
}
