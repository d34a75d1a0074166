/**
 * A file that a node leaves beside its data directory when that goes away under it. The next start finds an
 * empty place there, and must not found a cluster in it: the data may only be renamed or unmounted.
 */
import { basename, dirname, join, relative } from 'node:path';
import { ShiplogError } from '../../base/errors.ts';
import type { Disk } from '../../env/disk/disk.ts';
import { writeDurableJson } from '../../env/disk/durable-file.ts';

export class LossMark {
  readonly #disk: Disk;
  readonly #path: string;

  constructor(disk: Disk, path: string) {
    this.#disk = disk;
    this.#path = path;
  }

  async leave(): Promise<void> {
    for (const place of this.#places()) {
      const directory = dirname(place);
      // What is gone with the data may come back with it, and then has to find its place free.
      if (!(await this.#disk.exists(directory))) continue;
      return writeDurableJson(this.#disk, directory, basename(place), { lostDataDirectory: this.#path });
    }
  }

  /** @throws ShiplogError `data-directory-invalid` where there is a mark. */
  async refuseEmptyPlace(): Promise<void> {
    const mark = await this.#find();
    if (mark === undefined) return;
    throw new ShiplogError(
      'data-directory-invalid',
      `there is no data in ${this.#path}, which was removed, ` +
        'renamed or unmounted while a node was running there: put it back, or mount its disk. ' +
        `If the data is gone for good, delete ${mark}, and the next start founds a new cluster`,
    );
  }

  async clear(): Promise<void> {
    for (let mark = await this.#find(); mark !== undefined; mark = await this.#find()) {
      await this.#disk.remove(mark);
    }
  }

  async #find(): Promise<string | undefined> {
    for (const place of this.#places()) if (await this.#disk.exists(place)) return place;
    return undefined;
  }

  /** Beside the directory, or beside the parent that is gone with it. */
  *#places(): Generator<string> {
    for (let below = this.#path; dirname(below) !== below; below = dirname(below)) {
      const directory = dirname(below);
      yield join(directory, `.${relative(directory, this.#path).replaceAll('/', '-')}.lost`);
    }
  }
}
