/** What the history says about the load of a round. */
import type { MutationOutcome, MutationRecord } from '../../histories/history-record.ts';
import { requireSuccess } from '../../histories/success.ts';
import { LOCK_PREFIX } from '../checks/lock-check.ts';
import type { History } from '../clients/history.ts';
import type { RoundProgress } from './row.ts';

/** @throws Error if too few writes succeeded before the fault: a strike at a broken cluster proves nothing. */
export function requireLoad(history: History, round: number, strikeMs: number): void {
  // All attempts at a lock but one are refused in a healthy cluster, too.
  const undisturbed = history
    .writesIn(round)
    .filter(({ key, endedAt }) => endedAt !== null && endedAt < strikeMs && !key.startsWith(LOCK_PREFIX));
  requireSuccess(`round ${round}, before the fault`, undisturbed);
}

export function countsOf(writes: readonly MutationRecord[]): Omit<RoundProgress, 'round'> {
  const count = (outcome: MutationOutcome): number =>
    writes.filter((write) => write.outcome === outcome).length;
  return { acknowledged: count('ok'), refused: count('failed'), unknown: count('unknown') };
}
