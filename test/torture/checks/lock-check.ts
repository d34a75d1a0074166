/** Judges the locks that `Workload.startLockRaces` asked for. */
import type { Finding } from './history-check.ts';
import type { WriteRecord } from '../clients/history.ts';

export const LOCK_PREFIX = 'lock-';

/**
 * Finds the locks that were granted more than once. These locks never expire and are never released.
 * @throws Error if no lock was granted, because an empty check proves nothing.
 */
export function checkLocks(writes: readonly WriteRecord[]): readonly Finding[] {
  const grants = writes.filter(
    ({ key, outcome }) => key.startsWith(LOCK_PREFIX) && outcome === 'acknowledged',
  );
  if (grants.length === 0) throw new Error('no lock was granted');
  return [...Map.groupBy(grants, ({ key }) => key)]
    .filter(([, ofLock]) => ofLock.length > 1)
    .map(([key, ofLock]) => ({
      kind: 'held-twice',
      key,
      detail: `was granted at ${ofLock.map(({ position }) => position).join(' and at ')}`,
    }));
}
