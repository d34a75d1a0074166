import { MIB } from '../../../base/limits.ts';
import type { Bytes } from '../../evaluator/resp/reply.ts';

const BYTES_MAX = 64 * MIB;
/** About this much memory goes to an entry, besides its name. */
const ENTRY_BYTES = 128;

/** A map from the names of keys, in the order of their insertion. When it is full, it drops new names. */
export class NameMap<Value> {
  readonly #entries = new Map<Bytes, Value>();
  #bytes = 0;
  #hasDropped = false;

  get entries(): ReadonlyMap<Bytes, Value> {
    return this.#entries;
  }

  /** True if the map has dropped a name since `clear`. */
  get hasDropped(): boolean {
    return this.#hasDropped;
  }

  /** Returns false if the map is full. */
  set(name: Bytes, value: Value): boolean {
    const addedBytes = this.#entries.has(name) ? 0 : ENTRY_BYTES + name.length;
    if (this.#bytes + addedBytes > BYTES_MAX) {
      this.#hasDropped = true;
      return false;
    }
    this.#bytes += addedBytes;
    this.#entries.set(name, value);
    return true;
  }

  delete(name: Bytes): void {
    if (this.#entries.delete(name)) this.#bytes -= ENTRY_BYTES + name.length;
  }

  clear(): void {
    this.#entries.clear();
    this.#bytes = 0;
    this.#hasDropped = false;
  }
}
