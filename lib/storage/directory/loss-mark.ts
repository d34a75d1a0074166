/**
 * A marker file that a running node leaves beside its data directory if that disappears. The data may only
 * have been renamed or unmounted, and without the marker the next start would create a new, empty cluster.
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
      // Recreating a missing directory would hinder an operator who wants to move or mount the original back.
      if (!(await this.#disk.exists(directory))) continue;
      return writeDurableJson(this.#disk, directory, basename(place), { lostDataDirectory: this.#path });
    }
  }

  /**
   * Call this before a node without data creates a new cluster.
   * @throws ShiplogError `data-directory-invalid` if there is a marker.
   */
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

  /** Yields the marker's possible paths: beside the data directory, then beside each of its parents. */
  *#places(): Generator<string> {
    for (let below = this.#path; dirname(below) !== below; below = dirname(below)) {
      const directory = dirname(below);
      yield join(directory, `.${relative(directory, this.#path).replaceAll('/', '-')}.lost`);
    }
  }
}
