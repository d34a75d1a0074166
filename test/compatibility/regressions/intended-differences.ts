import type { IntendedDifference } from './differences.ts';

/** The list holds only between this release and the checkout. After a release, begin an empty list. */
export const INTENDED_SINCE = '2.0.0';

export const INTENDED_DIFFERENCES: readonly IntendedDifference[] = [];
