/**
 * Tells the import's own writes from other changes of the selection in the cluster.
 *
 * A watch does not say who has written a key. But each line of an upload causes at most one change, so any further
 * change of that key makes it a *suspect*. That proves nothing: the key may have expired, or the import's own write
 * may have come second. Only a comparison with Redis decides.
 */
import type { Change } from '../../../client/call-types.ts';
import { isPageKey } from '../../../protocol/pages.ts';
import type { RedisChange } from '../redis-lines.ts';
import { NameMap } from './name-map.ts';

/** The keys that one attempt of an upload has sent, and whose change the watch has yet to report. */
export interface Attempt {
  readonly sets: Set<string>;
  readonly deletes: Set<string>;
  /** Is known once the cluster has confirmed the attempt. */
  throughLsn: number;
}

export interface Suspect {
  readonly isDeleted: boolean;
  /** True if a comparison has found a difference since this change. */
  differs: boolean;
}

export class ForeignChanges {
  /** Has the keys as the cluster stores them. */
  readonly suspects = new NameMap<Suspect>();
  readonly #attempts = new Set<Attempt>();
  /** The keys of failed attempts, which the cluster may or may not have written. */
  readonly #uncertain = new Set<string>();
  #hasOtherWriter = false;

  /** True if another client has written to the selection, whether or not the copy still differs. */
  get hasOtherWriter(): boolean {
    return this.#hasOtherWriter;
  }

  beginAttempt(): Attempt {
    const attempt = { sets: new Set<string>(), deletes: new Set<string>(), throughLsn: Infinity };
    this.#attempts.add(attempt);
    return attempt;
  }

  noteSent({ sets, deletes }: Attempt, changes: readonly RedisChange[]): void {
    for (const { key, value } of changes) {
      if (!isPageKey(key)) (value === undefined ? deletes : sets).add(key);
    }
  }

  /** A line that was not stored must not explain another client's change. */
  noteFailure(attempt: Attempt): void {
    this.#attempts.delete(attempt);
    for (const key of [...attempt.sets, ...attempt.deletes]) this.#uncertain.add(key);
  }

  /** Takes the changes in the order of the log. */
  noteChange({ key, deleted }: Pick<Change, 'key' | 'deleted'>): void {
    if (deleted !== 'expired') {
      for (const { sets, deletes } of this.#attempts) {
        if ((deleted === undefined ? sets : deletes).delete(key)) return this.suspects.delete(key);
      }
      this.#hasOtherWriter ||= !this.#uncertain.has(key);
    }
    this.suspects.set(key, { isDeleted: deleted !== undefined, differs: false });
  }

  /** Call this once all changes through `lsn` are noted. */
  notePassed(lsn: number): void {
    for (const attempt of this.#attempts) {
      if (attempt.throughLsn > lsn) continue;
      this.#attempts.delete(attempt);
      // These deletes have found no key, so both sides lack it.
      for (const key of attempt.deletes) {
        if (this.suspects.entries.get(key)?.isDeleted === true) this.suspects.delete(key);
      }
      if (this.#attempts.size === 0) this.#uncertain.clear();
    }
  }
}
