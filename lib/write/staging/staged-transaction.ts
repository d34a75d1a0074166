/** The locked keys and the staged deletes of one large transaction on the primary. */
import type { DataOperation } from '../../protocol/operation.ts';
import { encodeOperations } from '../../protocol/operation-codec.ts';
import type { StoredRow } from '../../protocol/row.ts';
import type { ConditionalOperation, KeyLocks, StagedDeletes } from '../commit-request.ts';

/** What a transaction has to know of an existing key. */
export interface KeyVersion extends Pick<StoredRow, 'lsn'> {
  /** The total size of the key and its value, which deleting the key would free. */
  readonly bytes: number;
}

interface Part {
  readonly payload: Buffer;
  readonly operationCount: number;
  readonly freedBytes: number;
}

/**
 * The approximate memory overhead of one map entry: a locked key, or an uploaded chunk of the transaction.
 * The bytes of the keys themselves are counted separately.
 */
const ENTRY_BYTES = 80;

export class StagedTransaction implements KeyLocks {
  /**
   * Maps each locked key to the LSN that it had when the lock took effect, or to null if it did not exist. The value
   * is undefined while earlier writes of the key may still be in the queue.
   */
  readonly #lockedLsns = new Map<string, number | null | undefined>();
  /**
   * The chunks that the transaction's latest attempt has sent, and whose conditions hold, by sequence number.
   */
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
   * Adds one chunk (part) of a large transaction that is uploaded in several requests. Each operation's
   * condition checks that its key is unchanged since the transaction read it. If all conditions hold, the
   * chunk's deletes are kept for the commit. The caller must have locked the chunk's keys.
   * @param versions the current version of each operation's key.
   * @returns the indexes of the operations whose conditions do not hold.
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
      if (each.operation.kind !== 'delete' || version === undefined) continue;
      deletes.push(each.operation);
      freedBytes += version.bytes;
    }
    if (attempt > this.#attempt) this.#beginAttempt(attempt);
    // After a conflict, the gateway uploads all chunks again under a higher attempt number. Ignore a chunk
    // with an older number, which can arrive late if a proxy has delayed it.
    if (changed.length === 0 && attempt === this.#attempt && !this.#parts.has(part)) {
      const payload = encodeOperations(deletes);
      this.#parts.set(part, { payload, operationCount: deletes.length, freedBytes });
      this.#partBytes += payload.length + ENTRY_BYTES;
    }
    return changed;
  }

  /**
   * Returns true if all `partCount` chunks of the transaction's keys have arrived, and their conditions held.
   * @param attempt numbers the uploads: after a conflict, the gateway uploads all chunks again.
   */
  isComplete(attempt: number, partCount: number): boolean {
    return attempt === this.#attempt && partCount === this.#parts.size;
  }

  deletes(): StagedDeletes {
    const parts = [...this.#parts.values()];
    return {
      payloads: parts.map(({ payload }) => payload),
      bytes: parts.reduce((sum, { payload }) => sum + payload.length, 0),
      operationCount: parts.reduce((sum, { operationCount }) => sum + operationCount, 0),
      freedBytes: parts.reduce((sum, { freedBytes }) => sum + freedBytes, 0),
    };
  }

  /**
   * Returns whether an operation's condition holds. If the key has expired since it was locked (the only way
   * a locked key can change), it is enough that the condition held at the time of locking. Otherwise a script
   * that deletes a large cache would never commit, because some key would expire during every retry. In
   * Redis, too, keys don't expire during a script.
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
