/**
 * A Lua script may use too many keys for one request. The gateway then uploads their names to the primary
 * before the commit (staging). This module remembers which keys the primary has locked for one such script,
 * and which of them the commit will delete.
 */
import type { DataOperation } from '../../../protocol/operation.ts';
import { encodeOperations } from '../../../protocol/operation-codec.ts';
import type { StoredRow } from '../../../protocol/row.ts';
import type { ConditionalOperation, KeyLocks, StagedDeletes } from '../../../write/commit-request.ts';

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

/**
 * The approximate memory overhead of one map entry: a locked key, or an uploaded chunk of the transaction.
 * The bytes of the keys themselves are counted separately.
 */
const ENTRY_BYTES = 80;

export class StagedTransaction implements KeyLocks {
  /**
   * The keys that this transaction has locked, each with its version at the start of the lock:
   * - A number: the LSN of the key's last write.
   * - null: the key did not exist.
   * - undefined: not known yet, because writes that were queued before the lock may still change the key.
   */
  readonly #lockedLsns = new Map<string, number | null | undefined>();
  /**
   * The gateway uploads a large transaction's keys in numbered chunks. This map holds each chunk's deletes
   * until the commit. A chunk is left out if one of its keys has changed since the gateway read it. The map
   * is cleared when the gateway restarts the upload.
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
   * Adds one part of a transaction that is too large for a single request. It checks that the part's keys are
   * unchanged since the transaction read them. If so, it saves the part's deletes, to apply them at the
   * commit. The caller must have locked the keys.
   * @param versions the current version of each operation's key.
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
    // Store this chunk of the transaction only if its keys are unchanged, it belongs to the current attempt,
    // and it is not a duplicate. After a conflict, the gateway uploads all chunks again as a new attempt, but
    // a delayed chunk of the old attempt may still arrive.
    if (changed.length === 0 && attempt === this.#attempt && !this.#parts.has(part)) {
      const payload = encodeOperations(deletes);
      this.#parts.set(part, { payload, operationCount: deletes.length, freedBytes });
      this.#partBytes += payload.length + ENTRY_BYTES;
    }
    return changed;
  }

  /**
   * Returns true if the gateway has finished uploading the transaction's keys: all `partCount` chunks have
   * arrived, and each key had the version that the gateway expected.
   * @param attempt the number of the upload to check. After a conflict, the gateway uploads all chunks again
   *   under a higher number.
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
   * Checks that a key has not changed since a Lua script read it, so that the script may commit.
   *
   * If the key expires after the transaction has locked it, that does not count as a change. In Redis, too,
   * keys don't expire during a script. Without this exception, a script that deletes a large cache might
   * never commit, because some key would expire during every attempt.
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
