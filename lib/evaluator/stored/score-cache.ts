/**
 * Remembers which scores lie in which pages of sorted sets. Members are spread over the leaves by their checksums, so
 * without this cache a search for one score has to read nearly all leaves. A page's id is the hash of its content, so
 * no entry is ever out of date.
 */
import type { Bytes } from '../resp/reply.ts';
import type { Index } from './page-refs.ts';

export type Scored = readonly [name: Bytes, score: number];

export interface LeafScores {
  /** The scores rise. */
  readonly scores: Float64Array;
  /** The first and the last member by rank decide between leaves that begin or end with equal scores. */
  readonly lowest: Scored;
  readonly highest: Scored;
}

/** A leaf, and each entry of an index, cost about this much memory on top of their scores and names. */
const OVERHEAD_BYTES = 400;

export class ScoreCache {
  readonly leaves: Generations<LeafScores>;
  readonly indexes: Generations<Index>;

  constructor(bytesMax: number) {
    this.leaves = new Generations(
      (3 / 4) * bytesMax,
      ({ scores, lowest, highest }) =>
        scores.byteLength + lowest[0].length + highest[0].length + OVERHEAD_BYTES,
    );
    this.indexes = new Generations((1 / 4) * bytesMax, ({ refs }) => refs.length * OVERHEAD_BYTES);
  }
}

/** Keeps the entries that were used last. When the young ones fill half of the memory, the old ones are dropped. */
export class Generations<Value> {
  readonly #youngBytesMax: number;
  readonly #sizeOf: (value: Value) => number;
  #young = new Map<string, Value>();
  #old = new Map<string, Value>();
  #youngBytes = 0;

  constructor(bytesMax: number, sizeOf: (value: Value) => number) {
    this.#youngBytesMax = bytesMax / 2;
    this.#sizeOf = sizeOf;
  }

  get(id: string): Value | undefined {
    const young = this.#young.get(id);
    if (young !== undefined) return young;
    const old = this.#old.get(id);
    if (old !== undefined) this.set(id, old);
    return old;
  }

  set(id: string, value: Value): void {
    const bytes = this.#sizeOf(value);
    if (bytes > this.#youngBytesMax || this.#young.has(id)) return;
    if (this.#youngBytes + bytes > this.#youngBytesMax) {
      this.#old = this.#young;
      this.#young = new Map();
      this.#youngBytes = 0;
    }
    this.#young.set(id, value);
    this.#youngBytes += bytes;
  }
}
