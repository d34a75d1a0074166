/** Judges the locks that `Workload.startLockRaces` asked for. */
import type { Finding } from './history-check.ts';
import type { MutationRecord } from '../../histories/history-record.ts';
import { describeRecord } from '../../histories/describe-record.ts';
import { checkLocks } from '../../histories/locks.ts';

export const LOCK_PREFIX = 'lock-';

/**
 * Finds the locks that were granted more than once. These locks never expire and are never released.
 * @throws Error if no lock was granted, because an empty check proves nothing.
 */
export function checkLockRaces(writes: readonly MutationRecord[]): readonly Finding[] {
  const grants = writes.filter(({ key, outcome }) => key.startsWith(LOCK_PREFIX) && outcome === 'ok');
  if (grants.length === 0) throw new Error('no lock was granted');
  return [...Map.groupBy(grants, ({ key }) => key)].flatMap(([key, ofLock]) => {
    const tenures = ofLock.map((grant) => ({
      holder: describeRecord(grant),
      fromMs: grant.endedAt!,
      untilMs: Infinity,
    }));
    return checkLocks(tenures).map(({ message }) => ({ kind: 'held-twice', key, detail: message }));
  });
}
