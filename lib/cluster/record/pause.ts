/**
 * Defines the operator's switch for automatic failover. The leader record holds it, and so does each node's
 * disk.
 */
import * as v from 'valibot';
import { WHOLE_NUMBER } from '../../base/schema.ts';

export interface Pause {
  readonly isPaused: boolean;
  /** How often an operator has paused or resumed. The copy with the highest count is in force. */
  readonly count: number;
}

export const NEVER_PAUSED: Pause = { isPaused: false, count: 0 };

export const PAUSE = v.object({ isPaused: v.boolean(), count: WHOLE_NUMBER });

/** Returns true if `pause` replaces `other`. If two operators have acted at once, the pause wins. */
export function isLaterPause(pause: Pause, other: Pause): boolean {
  return pause.count === other.count ? pause.isPaused && !other.isPaused : pause.count > other.count;
}

/**
 * Returns true if no node may take over by itself. A resume counts only once the primary has written it into
 * the leader record. That proves that the record was written after any restore that the pause was meant for.
 */
export function forbidsTakeover(own: Pause, recorded: Pause): boolean {
  return recorded.isPaused || isLaterPause(own, recorded);
}
