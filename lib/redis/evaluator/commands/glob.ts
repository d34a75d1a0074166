import { COMMAND_LIMITS } from '../limits.ts';
import { type Bytes, LimitError } from '../resp/reply.ts';

const TOKEN = /\[\^?(?:\\.|[^\]])*\]?|\\.|./gs;
const CLASS_MEMBER = /\\(.)|([^\]])-([^\]])|([^\]])/gs;

/**
 * A glob pattern, as in KEYS and SCAN. It is not translated to a regular expression, which could take
 * exponential time to match.
 */
export class Glob {
  /** Every matching key begins with this ASCII text. */
  readonly prefix: string;
  readonly #tokens: readonly ('*' | ((byte: string) => boolean))[];

  constructor(pattern: Bytes) {
    if (pattern.length > COMMAND_LIMITS.patternBytesMax) {
      throw new LimitError(`ERR the pattern has more than ${COMMAND_LIMITS.patternBytesMax} bytes`);
    }
    this.prefix = /^[^*?[\\\x80-\xff]{0,256}/.exec(pattern)![0];
    this.#tokens = Array.from(pattern.matchAll(TOKEN), ([token]) => (token === '*' ? token : testOf(token)));
  }

  matches(key: Bytes): boolean {
    let index = 0;
    // The most recent `*`. After a mismatch, it is enough to backtrack to it and let it match one more byte.
    let star: { readonly nextIndex: number; offset: number } | undefined;
    for (let offset = 0; offset < key.length;) {
      const token = this.#tokens[index];
      index += 1;
      if (token === '*') {
        star = { nextIndex: index, offset };
      } else if (token?.(key[offset]!) === true) {
        offset += 1;
      } else if (star === undefined) {
        return false;
      } else {
        star.offset += 1;
        ({ nextIndex: index, offset } = star);
      }
    }
    return this.#tokens.slice(index).every((token) => token === '*');
  }
}

function testOf(token: string): (byte: string) => boolean {
  if (token === '?') return () => true;
  if (!token.startsWith('[')) return (byte) => byte === token.at(-1);
  const isNegated = token.startsWith('[^');
  const members = token.slice(isNegated ? 2 : 1).matchAll(CLASS_MEMBER);
  const ranges = Array.from(members, ([, escaped, from, to, single = escaped]) =>
    [from ?? single!, to ?? single!].sort(),
  );
  return (byte) => ranges.some(([low, high]) => low! <= byte && byte <= high!) !== isNegated;
}
