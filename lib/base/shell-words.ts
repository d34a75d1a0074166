/** Quotes the words of a suggested command, so that the user can paste it into a shell. */

export type Flags = Readonly<Record<string, string | number | undefined>>;

/** Matches what a terminal does not show as it is: control characters, invisible marks and line separators. */
const INVISIBLE = /[\p{Cc}\p{Bidi_Control}\u2028\u2029\ufeff]/u;

export function shellWord(word: string): string {
  if (/^[\w./:@%+=-]+$/.test(word)) return word;
  if (!INVISIBLE.test(word)) return `'${word.replaceAll("'", "'\\''")}'`;
  // Only within `$'…'` does a shell turn escapes into the characters that a terminal can't show.
  return `$'${word.replaceAll(/[^ -~]|['\\]/gu, hexEscapes)}'`;
}

/** Flags whose value is undefined are left out. */
export function shellFlags(flags: Flags): readonly string[] {
  return Object.entries(flags)
    .flatMap(([name, value]) => (value === undefined ? [] : wordsOfFlag(name, String(value))))
    .map(shellWord);
}

function hexEscapes(character: string): string {
  const bytes = new TextEncoder().encode(character);
  return Array.from(bytes, (byte) => `\\x${byte.toString(16).padStart(2, '0')}`).join('');
}

/** A command refuses a value that stands alone and looks like one of its flags. */
function wordsOfFlag(name: string, value: string): readonly string[] {
  return value.startsWith('--') ? [`--${name}=${value}`] : [`--${name}`, value];
}
