/**
 * Combines a series of single deletions into batches. To clear a namespace, Keyv 6 lists the keys and then
 * deletes them one at a time. Without batching, every key would cost a round trip.
 *
 * 1. `expect` announces the keys in the order in which the caller will delete them.
 * 2. The deletion of an expected key resolves at once, and is only recorded.
 * 3. The deletion of a batch's last key sends the whole batch, and waits for the cluster's confirmation.
 *
 * The announcement alone deletes nothing, so a wrong announcement cannot lose data.
 */
import type { ErrorListener } from './adapter-options.ts';

const BATCH_KEYS_MAX = 1_000;

interface Batch {
  /** All announced keys, including those of other batches. */
  readonly keys: readonly string[];
  readonly fromIndex: number;
  /** The caller is expected to delete the key at this index next. */
  nextIndex: number;
  /** Ends the batch if the caller does not complete it within one turn of the event loop. */
  readonly timer: ReturnType<typeof setTimeout>;
}

export class BatchedDeletes {
  readonly #deleteKey: (key: string) => Promise<boolean>;
  readonly #onError: ErrorListener | undefined;
  readonly #batches = new Set<Batch>();

  /** @param deleteKey deletes one key. The client combines the calls that start together into one request. */
  constructor(deleteKey: (key: string) => Promise<boolean>, onError: ErrorListener | undefined) {
    this.#deleteKey = deleteKey;
    this.#onError = onError;
  }

  /** Announces that the caller is about to delete these keys in order, starting at `fromIndex`. */
  expect(keys: readonly string[], fromIndex = 0): void {
    if (fromIndex === keys.length) return;
    const timer = setTimeout(() => void this.#send(batch).catch((error: unknown) => this.#onError?.(error)));
    const batch: Batch = { keys, fromIndex, nextIndex: fromIndex, timer };
    this.#batches.add(batch);
  }

  /** Deletes a key, and returns whether the key existed. An expected key counts as existing. */
  async delete(key: string): Promise<boolean> {
    const batch = [...this.#batches].find(({ keys, nextIndex }) => keys[nextIndex] === key);
    if (batch === undefined) return this.#deleteKey(key);
    batch.nextIndex += 1;
    if (batch.nextIndex === Math.min(batch.keys.length, batch.fromIndex + BATCH_KEYS_MAX)) {
      await this.#send(batch);
      this.expect(batch.keys, batch.nextIndex);
    }
    return true;
  }

  /** Ends a batch, and sends the deletions that the caller has requested. */
  async #send(batch: Batch): Promise<void> {
    clearTimeout(batch.timer);
    this.#batches.delete(batch);
    await Promise.all(batch.keys.slice(batch.fromIndex, batch.nextIndex).map((key) => this.#deleteKey(key)));
  }
}
