import { hash } from 'node:crypto';
import { COMMAND_LIMITS } from '../limits.ts';
import type { Words } from '../resp/words.ts';
import { type Bytes, ReplyError } from '../resp/reply.ts';
import { nameOf } from '../commands/command.ts';

/** An entry costs about this much memory on top of its script. */
const ENTRY_BYTES = 256;

/** Returns a script that has the same syntax errors, and does nothing. */
export function onlyCompiled(source: Bytes): Bytes {
  return `do return end ${source}`;
}

/** Keeps scripts by their SHA-1. It drops those that were unused longest; clients then send them again. */
export class ScriptCache {
  readonly #sources = new Map<string, Bytes>();
  #bytes = 0;

  /** Returns the script's SHA-1. */
  add(source: Bytes): string {
    if (source.length > COMMAND_LIMITS.scriptBytesMax) {
      throw new ReplyError(`ERR the script has more than ${COMMAND_LIMITS.scriptBytesMax} bytes`);
    }
    const bytes = Buffer.from(source, 'latin1');
    const sha = hash('sha1', bytes);
    if (this.get(sha) !== undefined) return sha;
    // The copy does not keep the connection's input alive, of which `source` is a slice.
    this.#sources.set(sha, bytes.toString('latin1'));
    this.#bytes += source.length + ENTRY_BYTES;
    for (const [oldestSha, oldest] of this.#sources) {
      if (this.#bytes <= COMMAND_LIMITS.cachedScriptBytesMax) break;
      this.#sources.delete(oldestSha);
      this.#bytes -= oldest.length + ENTRY_BYTES;
    }
    return sha;
  }

  get(givenSha: string): Bytes | undefined {
    const sha = givenSha.toLowerCase();
    const source = this.#sources.get(sha);
    if (this.#sources.delete(sha)) this.#sources.set(sha, source!);
    return source;
  }

  clear(): void {
    this.#sources.clear();
    this.#bytes = 0;
  }

  /** Remembers the script of an EVAL, and turns the EVALSHA of a known script into an EVAL. */
  resolve(words: Words): Words {
    const name = nameOf(words);
    if (name === 'eval' || name === 'eval_ro') this.add(words[1]!);
    const source = name === 'evalsha' || name === 'evalsha_ro' ? this.get(words[1]!) : undefined;
    return source === undefined ? words : [name.replace('sha', ''), source, ...words.slice(2)];
  }
}
