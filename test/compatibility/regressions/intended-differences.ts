import type { IntendedDifference } from './differences.ts';

/** The list holds only between this release and the checkout. After a release, begin an empty list. */
export const INTENDED_SINCE = '1.2.0';

export const INTENDED_DIFFERENCES: readonly IntendedDifference[] = [
  {
    name: 'table / snapshot after overwrites: larger',
    reason: 'A checksum adds about 6 bytes to each row, and these rows take only 44 bytes without it.',
  },
];
