/**
 * Tracks which scripts a Lua interpreter has compiled, so that each source is passed in only once. Copying a
 * long source into Lua takes longer than running most scripts.
 */
import { KIB } from '../../../base/limits.ts';
import type { Bytes } from '../resp/reply.ts';

/** Above this size the cache is cleared, because it takes Lua memory from the running script. */
const SOURCE_BYTES_MAX = 512 * KIB;
/** The estimated memory overhead per script, in addition to its source. */
const ENTRY_BYTES = 256;

export class CompiledScripts {
  readonly #numbers = new Map<Bytes, string>();
  #bytes = 0;

  /**
   * Returns the arguments for `compile` in run-script.lua: the script's source, and the number under which
   * Lua caches the compiled script. The source is empty if the script is already compiled.
   */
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
