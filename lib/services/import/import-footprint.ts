/**
 * Finds the undo of an import. An undo selects a prefix and a span of the log, so it would also revert another
 * client's write that lies in both. The footprint follows the node's commits to notice such a write.
 *
 * The prefix of the imported keys is known only at the end, but it is a prefix of the first key. So one number
 * is enough: how many characters another client's key has shared with the first key.
 */
import { commonPrefix } from '../../base/common-prefix.ts';
import type { Batch } from '../../protocol/operation.ts';
import { OperationCursor } from '../../protocol/operation-codec.ts';
import { isPageKey } from '../../protocol/pages.ts';
import type { Position } from '../../protocol/position.ts';
import type { ServiceState } from '../service-state.ts';
import type { ReadService } from '../read-service.ts';
import type { Footprint } from './import-api.ts';

export interface FootprintSources {
  readonly reads: Pick<ReadService, 'visiblePosition'>;
  readonly generation: Pick<ServiceState['generation'], 'engine'>;
}

export class ImportFootprint implements Footprint {
  prefix = '';
  keyCount = 0;
  positionBefore: Position;
  readonly #sources: FootprintSources;
  #firstKey: string | undefined;
  #batch = new ExpectedKeys([]);
  /** The most characters that another client's key has shared with the first key, or -1. */
  #sharedLength = -1;
  /** The value of `#sharedLength` at the import's last write. The undo ends there. */
  #coveredLength = -1;
  #stopListening: (() => void) | undefined;

  constructor(sources: FootprintSources) {
    this.#sources = sources;
    this.positionBefore = sources.reads.visiblePosition();
  }

  get hasOtherWriter(): boolean {
    return this.#coveredLength >= this.prefix.length;
  }

  /** Call this before each batch of the import is committed. */
  expect(keys: readonly string[]): void {
    if (this.#firstKey === undefined) this.#begin(keys[0]!);
    this.#batch = new ExpectedKeys(keys);
    for (const key of keys) {
      if (!key.startsWith(this.prefix)) this.prefix = commonPrefix(this.prefix, key);
      if (!isPageKey(key)) this.keyCount += 1;
    }
  }

  end(): void {
    this.#stopListening?.();
  }

  #begin(firstKey: string): void {
    const { reads, generation } = this.#sources;
    this.#firstKey = firstKey;
    this.prefix = commonPrefix(firstKey, firstKey);
    this.positionBefore = reads.visiblePosition();
    this.#stopListening = generation.engine?.committer.onCommitted((batches) => {
      for (const batch of batches) this.#note(batch);
    });
  }

  #note({ payload }: Batch): void {
    for (const cursor = new OperationCursor(payload); cursor.next();) {
      // An undo brings back no key that has expired.
      if (!cursor.isData || cursor.isExpiry) continue;
      const { nextKey } = this.#batch;
      const key = hasAsciiKey(payload, cursor, nextKey)
        ? nextKey
        : payload.toString('utf8', cursor.keyStart, cursor.valueStart);
      if (this.#batch.take(key)) {
        this.#coveredLength = this.#sharedLength;
      } else if (!isPageKey(key)) {
        this.#sharedLength = Math.max(this.#sharedLength, commonPrefix(this.#firstKey!, key).length);
      }
    }
  }
}

/** Recognises the writes of the import's latest batch. The log has them in order, but may lack some. */
class ExpectedKeys {
  readonly #keys: readonly string[];
  #nextIndex = 0;
  /** Spares the search for another client's key. An import that is alone never needs it. */
  #set: ReadonlySet<string> | undefined;

  constructor(keys: readonly string[]) {
    this.#keys = keys;
  }

  /** The key that the log is most likely to have next. It is empty after the last one. */
  get nextKey(): string {
    return this.#keys[this.#nextIndex] ?? '';
  }

  /** Returns true if the batch has a further write of this key. */
  take(key: string): boolean {
    if (key !== this.nextKey && !(this.#set ??= new Set(this.#keys)).has(key)) return false;
    const index = this.#keys.indexOf(key, this.#nextIndex);
    if (index !== -1) this.#nextIndex = index + 1;
    return index !== -1;
  }
}

/** Compares a key in place, because decoding each of its keys would slow an import down. */
function hasAsciiKey(payload: Buffer, { keyStart, valueStart }: OperationCursor, key: string): boolean {
  if (valueStart - keyStart !== key.length) return false;
  for (let index = 0; index < key.length; index += 1) {
    const code = key.charCodeAt(index);
    if (code >= 0x80 || code !== payload[keyStart + index]) return false;
  }
  return true;
}
