/** How the nodes of a world archive, and what befalls their store. */
import type { SeededRandom } from '../../../support/seeded-random.ts';

/**
 *   refusing         each request fails at once
 *   silent           each request hangs
 *   slow             requests take up to seconds
 *   flaky            some requests fail, lose their answer, or take effect long after they have failed
 *   crash-at-change  a node is killed right after its put or delete has taken effect
 */
export const STORE_FAULTS = ['refusing', 'silent', 'slow', 'flaky', 'crash-at-change'] as const;

export type StoreFaultName = (typeof STORE_FAULTS)[number];

export interface ArchivePlan {
  readonly intervalMs: number;
  readonly retentionMs: number;
  /** Null means that the archive has no bound of size. */
  readonly sizeBytesMax: number | null;
  /** The mean time between two faults of the store. */
  readonly faultMs: number;
  readonly faults: readonly StoreFaultName[];
}

/** Most retentions are so short that history expires several times during a run. */
export function drawArchivePlan(random: SeededRandom): ArchivePlan {
  return {
    intervalMs: random.pick([100, 500, 2_000]),
    retentionMs: random.pick([4_000, 15_000, 15_000, 3_600_000]),
    sizeBytesMax: random.chance(0.2) ? 2_000 + random.below(20_000) : null,
    faultMs: random.pick([1_000, 3_000]),
    faults: STORE_FAULTS.filter(() => random.chance(0.6)),
  };
}
