/**
 * The locks and the deletes of one staged transaction. The gateway uploads its keys in numbered *parts*.
 * After a conflict, it uploads all parts again, as a new *attempt*.
 */
import type { DataOperation } from '../../../protocol/operation.ts';
import { encodeOperations } from '../../../protocol/operation-codec.ts';
import type { StoredRow } from '../../../protocol/row.ts';
import type { ConditionalOperation, KeyLocks } from '../../../write/commit-request.ts';
import type { BulkDeletes } from '../../../write/queue-entry.ts';

/** An existing key's version (the LSN of its last write) and its size. */
export interface KeyVersion extends Pick<StoredRow, 'lsn'> {
  /** The total size of the key and its value, which deleting the key would free. */
  readonly bytes: number;
}

interface Part {
  readonly payload: Buffer;
  readonly operationCount: number;
  readonly freedBytes: number;
}

/** The overhead of a map entry, without its key. */
const ENTRY_BYTES = 80;

export class StagedTransaction implements KeyLocks {
  /**
   * Each locked key's LSN at the start of its lock, or null if it was missing. It is undefined while writes
   * from before the lock may still change the key.
   */
  readonly #lockedLsns = new Map<string, number | null | undefined>();
  /** The current attempt's parts, except those that a changed key has voided. */
  readonly #parts = new Map<number, Part>();
  #attempt = 0;
  #lockBytes = 0;
  #partBytes = 0;

  /** An estimate of the memory that the transaction takes. */
  get bytes(): number {
    return this.#lockBytes + this.#partBytes;
  }

  isLocked(key: string): boolean {
    return this.#lockedLsns.has(key);
  }

  lock(keys: readonly string[]): void {
    for (const key of keys) {
      if (this.#lockedLsns.has(key)) continue;
      this.#lockedLsns.set(key, undefined);
      this.#lockBytes += key.length + ENTRY_BYTES;
    }
  }

  /**
   * Keeps a part's deletes, unless one of its keys has changed. A key that is to be deleted and is missing already does
   * not void its part, so that a DEL needs no second attempt. The caller must have locked the keys.
   * @returns the indexes of the operations whose keys have changed.
   */
  addPart(
    { attempt, part }: { readonly attempt: number; readonly part: number },
    operations: readonly ConditionalOperation[],
    versions: readonly (KeyVersion | undefined)[],
  ): number[] {
    const changed: number[] = [];
    const deletes: DataOperation[] = [];
    let freedBytes = 0;
    for (const [index, each] of operations.entries()) {
      const version = versions[index];
      if (!this.#holds(each, version?.lsn ?? null)) changed.push(index);
      if (each.operation.kind !== 'delete' || (version === undefined && !('isForced' in each.operation))) {
        continue;
      }
      deletes.push(each.operation);
      freedBytes += version?.bytes ?? 0;
    }
    if (attempt > this.#attempt) this.#beginAttempt(attempt);
    // A part may arrive twice, or after the next attempt has begun.
    const isDone = (index: number): boolean =>
      operations[index]!.operation.kind === 'delete' && versions[index] === undefined;
    if (changed.every(isDone) && attempt === this.#attempt && !this.#parts.has(part)) {
      const payload = encodeOperations(deletes);
      this.#parts.set(part, { payload, operationCount: deletes.length, freedBytes });
      this.#partBytes += payload.length + ENTRY_BYTES;
    }
    return changed;
  }

  isComplete(attempt: number, partCount: number): boolean {
    return attempt === this.#attempt && partCount === this.#parts.size;
  }

  deletes(): BulkDeletes {
    const parts = [...this.#parts.values()];
    return {
      payloads: parts.map(({ payload }) => payload),
      bytes: parts.reduce((sum, { payload }) => sum + payload.length, 0),
      operationCount: parts.reduce((sum, { operationCount }) => sum + operationCount, 0),
      freedBytes: parts.reduce((sum, { freedBytes }) => sum + freedBytes, 0),
    };
  }

  /**
   * A key that expires under the lock counts as unchanged, as in Redis, where no key expires during a script.
   * Otherwise a script that empties a large cache might never commit.
   */
  #holds({ operation: { key }, condition }: ConditionalOperation, currentLsn: number | null): boolean {
    const lockedLsn = this.#lockedLsns.get(key);
    if (lockedLsn === undefined) this.#lockedLsns.set(key, currentLsn);
    if (condition === undefined || condition(currentLsn)) return true;
    return lockedLsn !== undefined && currentLsn === null && condition(lockedLsn);
  }

  #beginAttempt(attempt: number): void {
    this.#attempt = attempt;
    this.#parts.clear();
    this.#partBytes = 0;
  }
}
