/**
 * Turns rows that were read in several requests into a snapshot. Each response has the position at which it was
 * read. Replaying the log from the earliest of them to the latest gives every key the row that it had at the latest.
 * That takes no lock, so it works on a replica and with a token that only reads, and no writer can starve it.
 */
import { type CallOptions, type Change, comparePositions } from '../../../client/index.ts';
import type { Cluster } from './cluster.ts';

/** The part of the log in which the responses were read. */
export class ReadSpan {
  #first: string | undefined;
  #last: string | undefined;

  /** After a failover, a later response can have an earlier position. */
  add(position: string): void {
    if (comparePositions(position, (this.#first ??= position)) < 0) this.#first = position;
    if (comparePositions(position, (this.#last ??= position)) > 0) this.#last = position;
  }

  /**
   * Calls back with each change under the prefixes, in order, from the span's start to at least its end.
   * A change's `position` is the end of its batch, and so no earlier than the key's version.
   */
  async replay(
    cluster: Cluster,
    selection: { readonly prefix: readonly string[]; readonly values: boolean },
    options: CallOptions,
    apply: (change: Change<Uint8Array> & { readonly position: string }) => void,
  ): Promise<void> {
    const [after, through] = [this.#first, this.#last!];
    if (after === through) return;
    await cluster.read(async (client) => {
      const batch: Change<Uint8Array>[] = [];
      for await (const change of client.changesThrough(through, { ...selection, ...options, after })) {
        const { position } = change;
        batch.push(change);
        if (position !== undefined) for (const each of batch.splice(0)) apply({ ...each, position });
      }
    });
  }
}
