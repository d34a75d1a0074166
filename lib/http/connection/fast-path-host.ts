import type { Socket } from 'node:net';

import type { Clock } from '../../env/time/clock.ts';
import type { PacedClock } from '../../env/time/paced-clock.ts';
import type { AccessGuard } from '../access/access-guard.ts';
import type { WriteGuard } from '../access/write-guard.ts';
import type { DataCalls } from '../data/data-calls.ts';
import type { ListenerLimits } from './listener-limits.ts';

/** The objects that the fast path shares with the Koa application. */
export interface FastPathOptions {
  readonly calls: DataCalls;
  /** Returns the current write guard, which a configuration reload may replace. */
  readonly guard: () => WriteGuard;
  /** Returns the current access guard, which a configuration reload may replace. */
  readonly access: () => AccessGuard;
}

/** The fast path's options, plus the services that the listener provides. */
export interface FastPathHost extends FastPathOptions {
  readonly clock: Clock;
  /** Spreads out timeouts, so that dropping many clients does not block the event loop. */
  readonly pacedClock: PacedClock;
  readonly limits: ListenerLimits;
  /** Gives a connection to node:http. */
  readonly accept: (socket: Socket) => void;
  /** Returns whether the listener as a whole has reached its limit of unanswered requests. */
  readonly isFull: () => boolean;
  /** Called when a connection has left the fast path. */
  readonly onProgress: () => void;
}
