import type { Bytes } from '../resp/reply.ts';

/** An unordered array of member names. Picking a random name, adding and removing each take constant time. */
export class NameArray {
  readonly #names: Bytes[] = [];
  readonly #indexes = new Map<Bytes, number>();

  constructor(names: Iterable<Bytes>) {
    for (const name of names) this.add(name);
  }

  at(index: number): Bytes {
    return this.#names[index]!;
  }

  /** Adds a name, which must not be in the array yet. */
  add(name: Bytes): void {
    this.#indexes.set(name, this.#names.push(name) - 1);
  }

  /** Removes a name, which must be in the array, by moving the last name into its slot. */
  delete(name: Bytes): void {
    const index = this.#indexes.get(name)!;
    const last = this.#names.at(-1)!;
    this.#names[index] = last;
    this.#indexes.set(last, index);
    this.#names.pop();
    this.#indexes.delete(name);
  }
}
