/**
 * Checks that this node can still write to its disk. If the disk hangs, the probe never finishes, and a
 * watchdog can detect the hang.
 *
 * If a commit has finished since the last probe, the disk works. Otherwise the probe writes and syncs a few
 * bytes in a temporary file on the log's disk. Writing to the log itself would make an idle node's log grow.
 */
import { isDiskFull } from '../base/errors.ts';
import type { Committer } from './committer.ts';
import { type Clock, sleep } from '../env/time/clock.ts';
import { type Disk, type DiskFile, writeFully } from '../env/disk/disk.ts';

const POLL_INTERVAL_MS = 100;
const PROBE = Buffer.alloc(512, 'probe ');

export interface WriteProbeOptions {
  readonly disk: Disk;
  readonly clock: Clock;
  /** A directory on the same disk as the log. */
  readonly directory: string;
}

export class WriteProbe {
  readonly #options: WriteProbeOptions;
  #file: Promise<DiskFile> | undefined;
  /** How many commits had finished at the time of the previous probe. */
  #seenCount = -1;

  constructor(options: WriteProbeOptions) {
    this.#options = options;
  }

  /**
   * Resolves once a write has reached the disk. A full disk does not fail the probe, because a node keeps
   * running when its disk is full.
   * @throws the system's error if a write or sync fails for another reason.
   */
  async run(committer: Pick<Committer, 'writtenCount' | 'isWriting'>): Promise<void> {
    const { writtenCount } = committer;
    if (writtenCount === this.#seenCount && !committer.isWriting) return this.write();
    while (committer.isWriting && committer.writtenCount === writtenCount) {
      await sleep(this.#options.clock, POLL_INTERVAL_MS);
    }
    this.#seenCount = committer.writtenCount;
  }

  /** Writes and syncs the temporary file. It fails as `run` does. */
  async write(): Promise<void> {
    try {
      this.#file ??= this.#open();
      const file = await this.#file;
      await writeFully(file, 0, PROBE);
      await file.sync();
    } catch (error) {
      if (!isDiskFull(error)) throw error;
    }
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
