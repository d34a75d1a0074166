/** The rules that files of tokens and credentials share, because people type them in all kinds of editors. */

export interface TypedLine {
  /** The first line of a file has the number 1. */
  readonly number: number;
  readonly text: string;
}

/** Recognizes UTF-16 by its byte order mark, or by the zero byte that pads a first character of ASCII. */
export function isUtf16([first, second]: Uint8Array): boolean {
  return (
    first === 0 || second === 0 || (first === 0xff && second === 0xfe) || (first === 0xfe && second === 0xff)
  );
}

/** Returns the lines that are neither blank nor a comment, without indentation or a byte order mark. */
export function contentLines(content: string): readonly TypedLine[] {
  return content
    .split(/\r\n?|\n/)
    .map((line, index) => ({ number: index + 1, text: line.trimStart() }))
    .filter(({ text }) => text !== '' && !text.startsWith('#'));
}

/** Returns the words of a line up to its comment, each without quotation marks. */
export function wordsOf({ text }: TypedLine): readonly string[] {
  return text.replace(/\s#.*/, '').trim().split(/\s+/).map(unquoted);
}

/** Removes a pair of quotation marks that encloses the whole text. */
export function unquoted(text: string): string {
  return /^(["'])(.*)\1$/.exec(text)?.[2] ?? text;
}
