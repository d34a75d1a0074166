import { nat } from 'fast-check';

const SURROGATES = { first: 0xd800, count: 0x800 } as const;
const CODE_POINT_MAX = 0x10ffff;

/**
 * Any code point but a surrogate, as the `unit` of `fc.string`. The unit 'binary' has the same characters, but
 * fast-check spends seconds on a table of all of them in each process.
 */
export const ANY_CHARACTER = nat(CODE_POINT_MAX - SURROGATES.count).map(
  (index) => String.fromCodePoint(index < SURROGATES.first ? index : index + SURROGATES.count),
  // With the inverse function, fast-check also draws its dangerous strings, such as `__proto__`.
  (character) => {
    if (typeof character !== 'string' || !/^\P{Surrogate}$/u.test(character)) {
      throw new TypeError('expected one character');
    }
    const codePoint = character.codePointAt(0)!;
    return codePoint < SURROGATES.first ? codePoint : codePoint - SURROGATES.count;
  },
);
