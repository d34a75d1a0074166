/**
 * Builds the stored form of a list or stream from its first member to its last, and hands out each leaf once it is
 * final. So the import holds the newest leaves and the index pages, and not the whole sequence.
 */
import assert from 'node:assert';
import { LIMITS } from '../../base/limits.ts';
import type { SequenceType } from '../../protocol/collection-mark.ts';
import { beginsLikeRoot } from '../../protocol/pages.ts';
import { COMMAND_LIMITS } from '../evaluator/limits.ts';
import type { Bytes } from '../evaluator/resp/reply.ts';
import type { StreamMetadata } from '../evaluator/stored/group-format.ts';
import { measure } from '../evaluator/stored/page-refs.ts';
import { Sequence } from '../evaluator/stored/sequence.ts';
import type { CollectionLimit } from './redis-collections.ts';

/** Holds the values of pages by their ids. */
export type Pages = ReadonlyMap<string, Bytes>;

export class SequenceBuilder {
  readonly #type: SequenceType;
  readonly #limit: CollectionLimit;
  /** The pages that a further member may still replace. */
  readonly #heldPages = new Map<string, Bytes>();
  #value: Bytes | undefined;
  #memberCount = 0;
  #hasOversizedRow = false;

  constructor(type: SequenceType, limit: CollectionLimit) {
    this.#type = type;
    this.#limit = limit;
  }

  get memberCount(): number {
    return this.#memberCount;
  }

  /** True if a single member is too large for a page. */
  get hasOversizedMember(): boolean {
    return this.#hasOversizedRow && this.#limit.mayHavePages;
  }

  get exceedsLimit(): boolean {
    const { bytesMax, membersMax } = this.#limit;
    return (
      this.#hasOversizedRow || this.#memberCount > membersMax || measure(this.#value ?? '').bytes > bytesMax
    );
  }

  /** The sequence so far, with the pages that `append` has not returned. */
  get stored(): { readonly value: Bytes; readonly pages: Pages } {
    return { value: this.#value!, pages: this.#heldPages };
  }

  /**
   * Adds lines at the end, and returns the leaves that have become final.
   * @param lastId is needed for a stream.
   * @param metadata is the stream metadata, which the last call passes. It says how many of the first lines
   *   describe consumer groups.
   */
  append(lines: readonly Bytes[], lastId?: Bytes, metadata?: StreamMetadata): Pages {
    const sequence = new Sequence('', this.#type, this.#value, (ids) => ids.map((id) => this.#heldPage(id)));
    sequence.insert(sequence.size, lines);
    sequence.lastId = lastId;
    sequence.metadata = metadata;
    const { value, pages, replacedIds } = sequence.write(COMMAND_LIMITS.leafBytes, this.#limit.mayHavePages);
    this.#value = value;
    this.#memberCount += lines.length;
    this.#hasOversizedRow ||= [value, ...pages.values()].some((row) => row.length > LIMITS.valueBytesMax);

    for (const id of replacedIds) this.#heldPages.delete(id);
    // New leaves join only the last leaf, so all earlier ones are final.
    const finalLeaves = pages.size === 0 ? new Map() : this.#takeLeaves();
    for (const [id, page] of pages) this.#heldPages.set(id, page);
    return finalLeaves;
  }

  #heldPage(id: string): Bytes {
    const page = this.#heldPages.get(id);
    assert(page !== undefined, 'an append reads only index pages and the last leaf');
    return page;
  }

  #takeLeaves(): Pages {
    const leaves = new Map(this.#heldPages.entries().filter(([, page]) => !beginsLikeRoot(page)));
    for (const id of leaves.keys()) this.#heldPages.delete(id);
    return leaves;
  }
}
