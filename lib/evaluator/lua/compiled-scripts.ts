/** Knows which scripts one interpreter has compiled. Lua takes longer to copy a long source than to run most scripts. */
import { KIB } from '../../base/limits.ts';
import type { Bytes } from '../resp/reply.ts';

/** The compiled scripts take memory from the running one, so their sources may have only this size. */
const SOURCE_BYTES_MAX = 512 * KIB;
/** A script costs about this much memory on top of its source. */
const ENTRY_BYTES = 256;

export class CompiledScripts {
  readonly #numbers = new Map<Bytes, string>();
  #bytes = 0;

  /** Returns what `compile` in run-script.lua takes. An empty source stands for a script that it has compiled. */
  argumentsFor(body: Bytes): readonly [source: Bytes, number: string] {
    const known = this.#numbers.get(body);
    if (known !== undefined) return ['', known];
    if (this.#bytes > SOURCE_BYTES_MAX) {
      this.#numbers.clear();
      this.#bytes = 0;
    }
    const number = String(this.#numbers.size + 1);
    this.#numbers.set(body, number);
    this.#bytes += body.length + ENTRY_BYTES;
    return [body === '' ? ' ' : body, number];
  }
}
