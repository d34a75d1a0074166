/**
 * The directory `rewind` of a generation. A rewind (see cluster/bootstrap/rewind.ts) downloads the primary's
 * log into it.
 *
 * The directory is also a flag. While it exists, SQLite may lack rows that only a later part of the log
 * restores. So the engine brings SQLite to the end of the log before anything may read it, and removes the
 * directory once a checkpoint covers that.
 */
import type { Disk } from '../../env/disk/disk.ts';
import type { Generation } from './data-directory.ts';

export class RewindDirectory {
  readonly path: string;
  readonly #disk: Disk;
  readonly #parent: string;

  constructor(disk: Disk, { directory }: Pick<Generation, 'directory'>) {
    this.path = `${directory}/rewind`;
    this.#disk = disk;
    this.#parent = directory;
  }

  exists(): Promise<boolean> {
    return this.#disk.exists(this.path);
  }

  /** Makes the directory exist durably, with nothing in it. */
  async create(): Promise<void> {
    await this.#disk.makeDirectory(this.path);
    await this.#disk.syncDirectory(this.#parent);
    await this.empty();
  }

  async empty(): Promise<void> {
    for (const name of await this.#disk.list(this.path)) await this.#disk.remove(`${this.path}/${name}`);
  }

  /** The removal needs no sync: if the directory comes back, one start waits for SQLite needlessly. */
  remove(): Promise<void> {
    return this.#disk.remove(this.path);
  }
}
