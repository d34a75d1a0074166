/** Defines the one measure of whether a node can do the work of a primary. This module is pure. */
import * as v from 'valibot';
import { MIB } from '../../base/limits.ts';

export const HEALTH_FAULTS = {
  'disk-hung': 'its disk hangs',
  'disk-full': 'its disk is full',
  'disk-slow': 'its disk takes half a second or more for a small write',
  'table-locked': 'another process has locked its table',
  'table-damaged': 'its table is damaged, and needs a new copy',
  'no-arbiter': "it can't use the arbiter, and writes wait for that",
} as const;

export type HealthFault = keyof typeof HEALTH_FAULTS;

export interface Fitness {
  /** The fault that makes the node unhealthy, or null. A later release may report an unknown fault. */
  readonly ailment: string | null;
  /** The share of the last seconds in which a small write to the disk was overdue, from 0 to 1. */
  readonly slowShare: number;
  /** The free space on the disk, or null if it is not known. */
  readonly freeBytes: number | null;
}

export const FITNESS = v.object({
  ailment: v.nullable(v.pipe(v.string(), v.maxLength(32))),
  slowShare: v.number(),
  freeBytes: v.nullable(v.number()),
});

/** A disk is slow from this `slowShare` on. */
export const SLOW_SHARE_MIN = 0.6;
/** A disk that has refused a write counts as full while it has less free space than this. */
export const LOW_SPACE_BYTES = 64 * MIB;
/** A node that may have to take over should have this much free space. */
export const AMPLE_SPACE_BYTES = 2 * LOW_SPACE_BYTES;

/**
 * A clearly fit node is far from each threshold, so that nodes which are equally unhealthy never swap roles.
 */
export function isClearlyFit(fitness: Fitness | undefined): boolean {
  return (
    fitness?.ailment === null &&
    fitness.slowShare <= SLOW_SHARE_MIN / 4 &&
    (fitness.freeBytes ?? 0) >= AMPLE_SPACE_BYTES
  );
}
