/**
 * Does this node still get to its disk what it is given? Asked by a watchdog, so a disk that hangs is told by
 * no answer.
 *
 * While there are commits, they are the proof, and nothing else is written. Where none has ended since the
 * last time, a small write is made and synced: to a file without a name, on the disk of the log, not to the
 * log, which would grow.
 */
import { isDiskFull } from '../base/errors.ts';
import type { Committer } from './committer.ts';
import { type Clock, sleep } from '../env/time/clock.ts';
import { type Disk, type DiskFile, writeFully } from '../env/disk/disk.ts';

const LOOK_INTERVAL_MS = 100;
const PROBE = Buffer.alloc(512, 'probe ');

export interface WriteProbeOptions {
  readonly disk: Disk;
  readonly clock: Clock;
  /** On the disk of the log. */
  readonly directory: string;
}

export class WriteProbe {
  readonly #options: WriteProbeOptions;
  #file: Promise<DiskFile> | undefined;
  /** Commits that were proof enough before. */
  #seenCount = -1;

  constructor(options: WriteProbeOptions) {
    this.#options = options;
  }

  /**
   * @throws the system's error where a write or sync fails. A full disk is in order: the node answers so, and
   * lives on.
   */
  async run(committer: Pick<Committer, 'writtenCount' | 'isWriting'>): Promise<void> {
    const { writtenCount } = committer;
    if (writtenCount === this.#seenCount && !committer.isWriting) {
      await this.#write().catch((error: unknown) => {
        if (!isDiskFull(error)) throw error;
      });
      return;
    }
    while (committer.isWriting && committer.writtenCount === writtenCount) {
      await sleep(this.#options.clock, LOOK_INTERVAL_MS);
    }
    this.#seenCount = committer.writtenCount;
  }

  async #write(): Promise<void> {
    this.#file ??= this.#open();
    const file = await this.#file;
    await writeFully(file, 0, PROBE);
    await file.sync();
  }

  async #open(): Promise<DiskFile> {
    const { disk, directory } = this.#options;
    const path = `${directory}/write-probe`;
    try {
      const file = await disk.open(path, { mode: 'create' });
      await disk.remove(path);
      return file;
    } catch (error) {
      this.#file = undefined;
      throw error;
    }
  }

  async close(): Promise<void> {
    await (await this.#file?.catch(() => undefined))?.close();
  }
}
