/**
 * A snapshot that can be sent while its pages are still being checked.
 *
 * The check also erases deleted data, so only the bytes that it has passed are final. The trailer and the SHA-256
 * exist only once the whole file has passed, and no client accepts a snapshot without them.
 */
import { Broadcast } from '../../base/async/broadcast.ts';
import { ShiplogError } from '../../base/errors.ts';
import type { SnapshotFile } from '../table/store.ts';

/** A store that may offer a draft before its export resolves. If the draft passes, the result is the draft's `file`. */
export interface DraftingStore {
  exportSnapshot(path: string, onDraft?: (draft: SnapshotDraft) => void): Promise<SnapshotFile>;
}

export class SnapshotDraft {
  /** Its `sha256` rejects with `precondition-failed` if the draft is withdrawn. */
  readonly file: SnapshotFile;
  readonly #sha256 = Promise.withResolvers<string>();
  #finalBytes = 0;
  readonly #changed = new Broadcast();
  #withdrawal: ShiplogError | undefined;

  constructor(description: Omit<SnapshotFile, 'sha256'>) {
    this.file = { ...description, sha256: this.#sha256.promise };
    // A draft may have no reader.
    this.file.sha256.catch(() => {});
  }

  /**
   * Waits until the byte at `offset` is final, and returns the number of final bytes.
   * @throws ShiplogError `precondition-failed` if the draft is withdrawn.
   */
  async finalBytesPast(offset: number): Promise<number> {
    while (this.#withdrawal === undefined) {
      if (offset < this.#finalBytes) return this.#finalBytes;
      await this.#changed.next();
    }
    throw this.#withdrawal;
  }

  advance(finalBytes: number): void {
    this.#finalBytes = finalBytes;
    this.#changed.fire();
  }

  /** Call this when the whole file has passed. */
  accept(sha256: Promise<string>): SnapshotFile {
    this.#sha256.resolve(sha256);
    this.advance(this.file.sizeBytes);
    return this.file;
  }

  /** Call this before the file is overwritten. */
  withdraw(): void {
    this.#withdrawal = new ShiplogError(
      'precondition-failed',
      'this snapshot has failed its check: fetch a new one from its beginning',
    );
    this.#sha256.reject(this.#withdrawal);
    this.#changed.fire();
  }
}
