import type { Bytes } from '../resp/reply.ts';

/** The names of a leaf in no fixed order, so that a random draw, an addition and a removal each take constant time. */
export class NameArray {
  readonly #names: Bytes[] = [];
  readonly #places = new Map<Bytes, number>();

  constructor(names: Iterable<Bytes>) {
    for (const name of names) this.add(name);
  }

  at(place: number): Bytes {
    return this.#names[place]!;
  }

  /** The name has to be new. */
  add(name: Bytes): void {
    this.#places.set(name, this.#names.push(name) - 1);
  }

  /** The name has to be there. The last name takes its place. */
  delete(name: Bytes): void {
    const place = this.#places.get(name)!;
    const last = this.#names.at(-1)!;
    this.#names[place] = last;
    this.#places.set(last, place);
    this.#names.pop();
    this.#places.delete(name);
  }
}
