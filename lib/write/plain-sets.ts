import { assert } from '../base/errors.ts';
import { KIB, LIMITS } from '../base/limits.ts';
import type { SpareMemory } from '../base/spare-memory.ts';
import { type EncodedPuts, encodePut } from '../protocol/operation-codec.ts';
import { beginsLikeRootAt, isPageKeyAt } from '../protocol/pages.ts';
import type { AliasedRequest } from '../protocol/requested-operation.ts';
import type { Committer } from '../storage/committer.ts';
import type { Commit, CommitOutcome, PlainSetCommit, SyncListener } from './commit-request.ts';

const SHARED_BYTES_INITIAL = 4 * KIB;

/**
 * The plain sets of many clients, encoded into one buffer and queued as one write. Queuing each would be too
 * costly at a hundred thousand a second.
 *
 * A buffer commits as a whole, so a set that may be left out gets its own: one with an idempotency key, which
 * may be a retry, and one of a page or a root, which may be refused.
 */
export class PlainSets implements Commit, EncodedPuts {
  readonly isBatch = false;
  readonly awaitsSync = true;
  readonly request: AliasedRequest | undefined;
  readonly concernsPages: boolean;
  readonly #committer: Committer;
  readonly #listeners: SyncListener[] = [];
  /** The pool that the buffer comes from. It is undefined if the buffer was allocated for a single write. */
  readonly #spare: SpareMemory | undefined;
  #bytes: Buffer;
  #length = 0;

  constructor(first: PlainSetCommit, bytes: number, committer: Committer, spare: SpareMemory) {
    this.request = first.request;
    this.#committer = committer;
    this.concernsPages = concernsPages(first);
    this.#spare = first.request !== undefined || this.concernsPages ? undefined : spare;
    this.#bytes = this.#spare?.take(Math.max(bytes, SHARED_BYTES_INITIAL)) ?? Buffer.allocUnsafe(bytes);
  }

  get payload(): Buffer {
    return this.#bytes.subarray(0, this.#length);
  }

  get operationCount(): number {
    return this.#listeners.length;
  }

  takes(set: PlainSetCommit, bytes: number): boolean {
    return (
      this.#spare !== undefined &&
      set.request === undefined &&
      !concernsPages(set) &&
      this.#listeners.length < LIMITS.sharedFrameOperationsMax &&
      this.#length + bytes <= LIMITS.groupBytesMax
    );
  }

  add({ key, value, listener }: PlainSetCommit, expiresAtMs: number | undefined, bytes: number): void {
    if (this.#length + bytes > this.#bytes.length) this.#grow(this.#length + bytes);
    this.#length = encodePut(key, value, expiresAtMs, this.#bytes, this.#length);
    this.#listeners.push(listener);
  }

  onResult(result: CommitOutcome): void {
    assert(result.outcome === 'written', 'a put without a condition is written');
    // The log has made its own copy.
    this.#spare?.give(this.#bytes);
    const { history } = this.#committer;
    let lsn = result.endLsn - this.#listeners.length;
    for (const listener of this.#listeners) {
      lsn += 1;
      listener.onSynced(lsn, history, result.isReplayed);
    }
  }

  onFailed(error: unknown): void {
    for (const listener of this.#listeners) listener.onFailed(error);
  }

  #grow(bytesMin: number): void {
    const spare = this.#spare!;
    const larger = spare.take(Math.max(bytesMin, Math.min(4 * this.#bytes.length, LIMITS.groupBytesMax)));
    this.#bytes.copy(larger, 0, 0, this.#length);
    spare.give(this.#bytes);
    this.#bytes = larger;
  }
}

function concernsPages({ key, value }: PlainSetCommit): boolean {
  return isPageKeyAt(key.bytes, key.start, key.end) || beginsLikeRootAt(value.bytes, value.start, value.end);
}
