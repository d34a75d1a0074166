import { hash } from 'node:crypto';
import { LruCache } from '../../base/lru-cache.ts';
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

/** Returns true for an EVAL or EVAL_RO, whose first argument is a script. */
export function isEval(words: Words): boolean {
  const name = nameOf(words);
  return name === 'eval' || name === 'eval_ro';
}

/** Keeps scripts by their SHA-1. It drops those that were unused longest; clients then send them again. */
export class ScriptCache {
  /** The sources, each under its owner and its SHA-1. */
  readonly #sources = new LruCache<string, Bytes>(
    () => COMMAND_LIMITS.cachedScriptBytesMax,
    (source, name) => {
      this.#undeclaring.delete(name);
      this.#shas.delete(source);
    },
  );
  /** The SHA-1 of each of those sources. */
  readonly #shas = new Map<Bytes, string>();
  /** The SHA-1s of the cached scripts that have written keys which they had not declared. */
  readonly #undeclaring = new Set<string>();

  /**
   * Returns the script's SHA-1.
   * @param owner keeps the scripts of several tokens apart, because SHA-1 has known collisions.
   */
  add(source: Bytes, owner = ''): string {
    if (source.length > COMMAND_LIMITS.scriptBytesMax) {
      throw new ReplyError(`ERR the script has more than ${COMMAND_LIMITS.scriptBytesMax} bytes`);
    }
    const sha = this.shaOf(source);
    if (this.get(sha, owner) !== undefined) return sha;
    // The copy does not keep the connection's input alive, of which `source` is a slice.
    const copy = Buffer.from(source, 'latin1').toString('latin1');
    this.#sources.set(owner + sha, copy, source.length + ENTRY_BYTES);
    this.#shas.set(copy, sha);
    return sha;
  }

  /** Hashes only a script that the cache lacks. */
  shaOf(source: Bytes): string {
    return this.#shas.get(source) ?? hash('sha1', Buffer.from(source, 'latin1'));
  }

  get(sha: string, owner = ''): Bytes | undefined {
    return this.#sources.get(owner + sha.toLowerCase());
  }

  noteUndeclaredWrite(source: Bytes): void {
    const sha = this.#shas.get(source);
    if (sha !== undefined) this.#undeclaring.add(sha);
  }

  /** Returns true for an EVAL that declares no keys, or whose script has written beyond them before. */
  expectsUndeclaredWrites(words: Words): boolean {
    return isEval(words) && (words[2] === '0' || this.#undeclaring.has(this.shaOf(words[1]!)));
  }

  clear(): void {
    this.#sources.clear();
  }

  /** Remembers the script of an EVAL, and turns the EVALSHA of a known script into an EVAL. */
  resolve(words: Words): Words {
    if (isEval(words)) this.add(words[1]!);
    const name = nameOf(words);
    const source = name === 'evalsha' || name === 'evalsha_ro' ? this.get(words[1]!) : undefined;
    return source === undefined ? words : [name.replace('sha', ''), source, ...words.slice(2)];
  }
}
