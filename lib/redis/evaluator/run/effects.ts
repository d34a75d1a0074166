/**
 * Describes the net effect of evaluated commands on one key: what to write, and what must be unchanged at the
 * commit. The gateway and the primary each translate effects to operations of the store.
 */
import type { Bytes } from '../resp/reply.ts';
import type { Dependency, Rows } from '../view/view.ts';
import type { Evaluation, Transaction } from './evaluate.ts';

export type Effect = { readonly dependency: Dependency | undefined } & (
  | { readonly kind: 'check' }
  /** With `isForced`, the commands have created the key too. The delete is then logged anyway, for WATCH to see. */
  | { readonly kind: 'del'; readonly isForced: boolean }
  /** A `touch` changes only the key's TTL. Without `ttlMs`, the key never expires. */
  | { readonly kind: 'touch'; readonly ttlMs: number | undefined }
  | { readonly kind: 'set'; readonly value: Bytes; readonly ttlMs: number | 'keep' | undefined }
);

/** An expiry is returned as a duration, so that a delayed commit does not shorten the key's life. */
export function effectOn(key: Bytes, { items, nowMs }: Rows, { reads, writes }: Evaluation): Effect {
  const dependency = reads.get(key);
  const item = writes.get(key);
  if (item === undefined) {
    if (!writes.has(key)) return { kind: 'check', dependency };
    return { kind: 'del', isForced: dependency === undefined || items.get(key) === undefined, dependency };
  }
  const { value, deadlineMs, keepsValue } = item;
  const ttlMs = deadlineMs === undefined ? undefined : deadlineMs - nowMs;
  if (keepsValue) return { kind: 'touch', ttlMs, dependency };
  const keepsDeadline =
    dependency === 'row' && ttlMs !== undefined && deadlineMs === items.get(key)?.deadlineMs;
  return { kind: 'set', value, ttlMs: keepsDeadline ? 'keep' : ttlMs, dependency };
}

/**
 * Returns the missing keys that the transactions have watched, each with the position of its WATCH. The commit must fail
 * if such a key has been written since. Transactions that have aborted don't count.
 */
export function watchedAbsencesOf(
  transactions: readonly Transaction[],
  { results }: Evaluation,
): ReadonlyMap<Bytes, string> {
  const absences = new Map<Bytes, string>();
  for (const [index, { watched }] of transactions.entries()) {
    if (watched === undefined || results[index] === undefined) continue;
    for (const [key, { absentSince }] of watched) {
      if (absentSince !== undefined) absences.set(key, absentSince);
    }
  }
  return absences;
}
