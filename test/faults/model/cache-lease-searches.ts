/**
 * Lists the searches of cache-leases.pml. Each mutant lacks one safeguard of
 * lib/redis/primary/cache-leases/README.md.
 */
import type { Search } from './search.ts';

const MUTANT_STORIES = {
  INVALIDATE_FIRST: 'a write does not wait for its invalidation',
  FLUSH_FIRST: 'the primary leases out a key whose write is in the queue',
  POLL_ORDER: 'the primary takes a poll that a later one has overtaken',
  START_OVER: 'a gateway keeps its copies after a failed poll',
  LEASE_FROM_REQUEST: 'a gateway counts its lease from the answer',
  TIME_OF_DAY: 'a suspended gateway trusts its monotonic clock',
  IN_STEP: 'a primary that is out of step grants leases',
  PRESUME_LEASES: 'a restarted primary takes writes at once',
  END_LEASES: 'a primary hands over while a lease runs',
  COLLECT_INVALIDATIONS: 'a gateway without a lease gets no invalidation',
  STOP_USING: 'a gateway uses the lease that it has given back',
};

export const CACHE_LEASE_SEARCHES: readonly Search[] = [
  { name: 'cache-leases', story: 'a gateway leases a key', model: 'cache-leases', writes: 1 },
  ...Object.entries(MUTANT_STORIES).map(([without, story]): Search => ({
    name: `no-${without.toLowerCase().replaceAll('_', '-')}`,
    story,
    model: 'cache-leases',
    writes: 1,
    without,
    harm: 'stale_read',
    // The simulation's mutants lack the same safeguards, so the test suite needs only one proof that the judge works.
    isOnDemand: without !== 'POLL_ORDER',
  })),
];
