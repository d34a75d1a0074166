/**
 * Keeps the log's ack bound (see protocol/ack-bound.ts) in the file `ack-bound.json`.
 *
 * A missing bound is always safe, so the file is written in the background. A withdrawal must be durable before
 * the promise is broken. It removes the file, which also works on a full disk. The file lies in the log's
 * directory, because recovery syncs that: a removal that a kill has interrupted can't be undone later.
 */
import { isDiskFull, isShiplogError } from '../../base/errors.ts';
import { isOutOfDescriptors } from '../../env/disk/descriptor-reserve.ts';
import type { Disk } from '../../env/disk/disk.ts';
import { readValidatedJson, writeDurableJson } from '../../env/disk/durable-file.ts';
import { ACK_BOUND, type AckBound } from '../../protocol/ack-bound.ts';

const FILE_NAME = 'ack-bound.json';

export interface AckBoundFileOptions {
  readonly disk: Disk;
  readonly directory: string;
  /** Called if the disk has failed. The node must stop. */
  readonly onFailed: (error: unknown) => void;
}

export class AckBoundFile {
  readonly #options: AckBoundFileOptions;
  #current: AckBound | undefined;
  #withdrawal: Promise<void> | undefined;
  /** Resolves when all changes of the file so far have ended. They run one at a time. */
  #changes: Promise<void> = Promise.resolve();
  #isClosed = false;

  private constructor(options: AckBoundFileOptions, current: AckBound | undefined) {
    this.#options = options;
    this.#current = current;
  }

  static async open(options: AckBoundFileOptions): Promise<AckBoundFile> {
    const { disk, directory } = options;
    try {
      return new AckBoundFile(options, await readValidatedJson(disk, directory, FILE_NAME, ACK_BOUND));
    } catch (error) {
      // A damaged file promises nothing, and the next bound replaces it.
      if (!isShiplogError(error, 'data-directory-invalid')) throw error;
      return new AckBoundFile(options, undefined);
    }
  }

  get current(): AckBound | undefined {
    return this.#current;
  }

  /** Is defined while a withdrawn bound may still be on the disk. It rejects if the disk has failed. */
  get withdrawal(): Promise<void> | undefined {
    return this.#withdrawal;
  }

  /** Replaces the bound. With undefined, or with another promise, it withdraws the old one. */
  set(bound: AckBound | undefined): void {
    const before = this.#current;
    if (bound === before || this.#isClosed) return;
    this.#current = bound;
    const isSamePromise = before?.epochId === bound?.epochId && before?.sinceLsn === bound?.sinceLsn;
    if (before !== undefined && !isSamePromise) this.#withdraw();
    if (bound !== undefined) void this.#enqueue(() => this.#write(bound));
  }

  /** Ignores further changes, and waits for those that have begun. */
  async close(): Promise<void> {
    this.#isClosed = true;
    await this.#changes;
  }

  #withdraw(): void {
    const { disk, directory } = this.#options;
    const withdrawal = this.#enqueue(async () => {
      await disk.remove(`${directory}/${FILE_NAME}`);
      await disk.syncDirectory(directory);
      if (this.#withdrawal === withdrawal) this.#withdrawal = undefined;
    });
    this.#withdrawal = withdrawal;
  }

  async #write(bound: AckBound): Promise<void> {
    if (bound !== this.#current) return;
    try {
      await writeDurableJson(this.#options.disk, this.#options.directory, FILE_NAME, bound);
    } catch (error) {
      // The node can do without the file. At worst, it raises a needless alert after a failover.
      if (!isDiskFull(error) && !isOutOfDescriptors(error as NodeJS.ErrnoException)) throw error;
    }
  }

  #enqueue(change: () => Promise<void>): Promise<void> {
    const changed = this.#changes.then(change);
    this.#changes = changed.catch(this.#options.onFailed);
    return changed;
  }
}
