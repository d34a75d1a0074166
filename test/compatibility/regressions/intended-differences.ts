import type { IntendedDifference } from './differences.ts';

/** The list holds only between this release and the checkout. After a release, begin an empty list. */
export const INTENDED_SINCE = '0.34.0';

const TRIM_IS_NO_POP =
  'LTRIM made a sender count as a worker, so it could exceed the quota and use up the reserve.';
const LIMITER_IS_NO_WORKER =
  'A rate limiter made its connection count as a worker, so web pages hung in an outage.';

export const INTENDED_DIFFERENCES: readonly IntendedDifference[] = [
  {
    name: 'healthy / small rankings / post: more logged bytes',
    reason:
      'A small sorted set is one value again, as in 0.33.0. A write logs all of it, but a read fetches no pages.',
  },
  { name: 'full quota / capped lists / add: succeeds -> fails', reason: TRIM_IS_NO_POP },
  { name: 'full quota / capped lists / send a job: succeeds -> fails', reason: TRIM_IS_NO_POP },
  { name: 'outage / rate limiter / fixed window: waits -> fails', reason: LIMITER_IS_NO_WORKER },
  { name: 'outage / rate limiter / sliding window: waits -> fails', reason: LIMITER_IS_NO_WORKER },
  { name: 'outage / rate limiter / read a page: waits -> fails', reason: LIMITER_IS_NO_WORKER },
  {
    name: 'outage / queue / save a session: waits -> fails',
    reason: 'A worker on the same gateway made every write of a hash wait, so web pages hung in an outage.',
  },
];
