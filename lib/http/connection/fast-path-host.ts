import type { Socket } from 'node:net';

import type { Clock } from '../../env/time/clock.ts';
import type { PacedClock } from '../../env/time/paced-clock.ts';
import type { AccessGuard } from '../access/access-guard.ts';
import type { WriteGuard } from '../access/write-guard.ts';
import type { DataCalls } from '../data/data-calls.ts';
import type { ListenerLimits } from './listener-limits.ts';

/** The Koa application uses the same objects. */
export interface FastPathOptions {
  readonly calls: DataCalls;
  /**
   * Returns the current guard that checks the Host and Origin of writes. A configuration reload may replace
   * it.
   */
  readonly guard: () => WriteGuard;
  /** Returns the current guard that checks access tokens. A configuration reload may replace it. */
  readonly access: () => AccessGuard;
}

/** The fast path's options, plus the services that the listener provides. */
export interface FastPathHost extends FastPathOptions {
  readonly clock: Clock;
  /** Runs one due timer a turn, so that many clients that time out together do not block the event loop. */
  readonly pacedClock: PacedClock;
  readonly limits: ListenerLimits;
  /** Gives a connection to node:http. */
  readonly accept: (socket: Socket) => void;
  /** Returns whether the listener as a whole has reached its limit of unanswered requests. */
  readonly isFull: () => boolean;
  /** Called when a connection closes or goes to node:http, so that a shutdown checks what is left. */
  readonly onProgress: () => void;
}
