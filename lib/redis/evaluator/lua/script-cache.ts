import { hash } from 'node:crypto';
import { LRUCache } from 'lru-cache';
import { COMMAND_LIMITS } from '../limits.ts';
import type { Argv } from '../resp/argv.ts';
import { type Bytes, ReplyError } from '../resp/reply.ts';
import { nameOf } from '../commands/command.ts';

/** The estimated memory overhead per cached script, in addition to its source. */
const ENTRY_BYTES = 256;

/** Prefixes a script with a `return`, so that running it only checks its syntax. */
export function onlyCompiled(source: Bytes): Bytes {
  return `do return end ${source}`;
}

/** Returns true for an EVAL or EVAL_RO, whose first argument is a script. */
export function isEval(argv: Argv): boolean {
  const name = nameOf(argv);
  return name === 'eval' || name === 'eval_ro';
}

/** An LRU cache of scripts by SHA-1. After an eviction, clients get NOSCRIPT and send the script again. */
export class ScriptCache {
  /** Keyed by the owner, followed by the SHA-1. */
  readonly #sources = new LRUCache<string, Bytes>({
    maxSize: COMMAND_LIMITS.cachedScriptBytesMax,
    dispose: (source, name) => {
      this.#undeclaring.delete(name);
      this.#shas.delete(source);
    },
  });
  /** The SHA-1 of each cached source, to avoid hashing it again. */
  readonly #shas = new Map<Bytes, string>();
  /** The SHA-1s of the cached scripts that have written to a key that was not in their KEYS. */
  readonly #undeclaring = new Set<string>();

  /**
   * Caches a script, and returns its SHA-1.
   * @param owner identifies the sender's access token. `get` finds the script only for the same owner.
   *   Otherwise one user could make another's EVALSHA run a different script that has the same SHA-1.
   */
  add(source: Bytes, owner = ''): string {
    if (source.length > COMMAND_LIMITS.scriptBytesMax) {
      throw new ReplyError(`ERR the script has more than ${COMMAND_LIMITS.scriptBytesMax} bytes`);
    }
    const sha = this.shaOf(source);
    if (this.get(sha, owner) !== undefined) return sha;
    // The source is a slice of the connection's input, and would keep all of it in memory.
    const copy = Buffer.from(source, 'latin1').toString('latin1');
    this.#sources.set(owner + sha, copy, { size: source.length + ENTRY_BYTES });
    this.#shas.set(copy, sha);
    return sha;
  }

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

  /**
   * Returns true for an EVAL that has no KEYS, or whose script has previously written to a key outside its
   * KEYS.
   */
  expectsUndeclaredWrites(argv: Argv): boolean {
    return isEval(argv) && (argv[2] === '0' || this.#undeclaring.has(this.shaOf(argv[1]!)));
  }

  clear(): void {
    this.#sources.clear();
  }

  /** Remembers the script of an EVAL, and turns the EVALSHA of a known script into an EVAL. */
  resolve(argv: Argv): Argv {
    if (isEval(argv)) this.add(argv[1]!);
    const name = nameOf(argv);
    const source = name === 'evalsha' || name === 'evalsha_ro' ? this.get(argv[1]!) : undefined;
    return source === undefined ? argv : [name.replace('sha', ''), source, ...argv.slice(2)];
  }
}
