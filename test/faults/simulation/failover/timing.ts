/** The times that the judges allow a cluster with an arbiter. */
import { LIMITS } from '../../../../lib/base/limits.ts';
import type { World } from '../world.ts';

/** The cluster may need this long for a takeover or a shrink, once it has noticed the fault. */
export const RECOVERY_MS = 1_500;
/** A node that has just started needs this long to learn from the arbiter that no other node objects. */
export const CHALLENGE_MS = 6_000;
/** This is longer than the 10 s after which a node drops a silent peer. */
export const HEALING_MS = 20_000;

export function failoverAfterMsOf({ plan }: World): number {
  return plan.arbiter?.failoverAfterMs ?? LIMITS.failoverAfterMs;
}

export function restartGraceMsOf({ plan }: World): number {
  return plan.arbiter?.restartGraceMs ?? LIMITS.restartGraceMs;
}
