/**
 * Tracks the pages of large collections in a salvage file. Salvage never deletes a page, because the
 * collection's current root may refer to it. Salvage writes a page only if it also writes back a root that
 * needs the page.
 */
import { fetchPagesOf, hasIndex } from '../../protocol/page-walk.ts';
import { type Value, valueInDocument } from '../../protocol/value.ts';
import { readValue } from '../../client/admin/read-value.ts';
import type { ShiplogClient } from '../../client/admin/shiplog-client.ts';
import type { SalvagedWrite } from '../../cluster/salvage/salvage-file.ts';

export class SalvagePages {
  /** The pages that the file leaves in place. Only an index page keeps its value here. */
  readonly #pages = new Map<string, Value>();

  /** Takes the writes of pages of which each is the newest of its key so far. */
  note(write: SalvagedWrite): void {
    if (write.kind !== 'put') return void this.#pages.delete(write.key);
    const value = valueInDocument(write);
    this.#pages.set(write.key, hasIndex(value) ? value : '');
  }

  /**
   * Returns the keys of the pages that a write needs, which are none unless it writes a root. Returns
   * undefined if one of them is neither in the file nor in the cluster.
   */
  async neededBy(write: SalvagedWrite, client: ShiplogClient): Promise<ReadonlySet<string> | undefined> {
    if (write.kind !== 'put') return new Set();
    const trees = await fetchPagesOf(
      new Map([[write.key, valueInDocument(write)]]),
      async (pageKeys, take) => {
        for (const key of pageKeys) {
          const value = this.#pages.get(key) ?? (await readValue(client, key))?.value;
          if (value !== undefined) take(key, value);
        }
      },
    );
    const { keys, isComplete } = trees.get(write.key)!;
    return isComplete ? keys : undefined;
  }
}
