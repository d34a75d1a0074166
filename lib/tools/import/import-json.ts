/**
 * Splits streamed JSON into pieces that are small enough for `JSON.parse`.
 * The package `@streamparser/json` would change values: it drops a U+FEFF that begins a string or follows an escape.
 */
import { ShiplogError } from '../../base/errors.ts';
import { KIB, LIMITS } from '../../base/limits.ts';

/**
 * Says what a JSON text contains, and so which pieces it is split into:
 * - `members`: one object. Each `"name": value` is a piece.
 * - `documents`: objects, in an array or one after another. Each object is a piece.
 * - `one-array`: an array, followed by other text. Each array element is a piece. The other text becomes the
 *   return value of `jsonPieces`.
 */
export type JsonContainer = 'members' | 'documents' | 'one-array';

/**
 * Yields the pieces that each chunk of text completes.
 * A piece that is too large throws `value-too-large` at its place, so that the reader can give its number.
 * @throws ShiplogError `bad-json` if the JSON is truncated or has stray text.
 */
export async function* jsonPieces(
  text: AsyncIterable<string>,
  container: JsonContainer,
): AsyncGenerator<Iterable<string>, string> {
  const splitter = new JsonSplitter(container);
  for await (const chunk of text) yield splitter.split(chunk);
  return splitter.end();
}

/** The characters that matter outside and inside a string. */
const OUTSIDE = /["{}[\],]/g;
const INSIDE = /["\\]/g;

const TAIL_LENGTH_MAX = 64 * KIB;
/** A record has a few fields and no nesting. These limits keep `JSON.parse` from building millions of objects. */
const DEPTH_MAX = 64;
const ENTRIES_MAX = 100_000;

class JsonSplitter {
  /**
   * The depth at which to split a top-level JSON array (`[`) or object (`{`). At depth 1, each element or
   * member is returned separately. At depth 0, the array or object is returned whole.
   */
  readonly #containerDepth: { readonly '[': 0 | 1; readonly '{': 0 | 1 };
  #depth = 0;
  /** The `#containerDepth` of the current top-level value. */
  #pieceDepth: 0 | 1 = 0;
  #isInString = false;
  /** True if the previous chunk ended with the backslash of an escape sequence. */
  #isEscaped = false;
  #rest = '';
  /** The number of brackets and commas in the current piece. */
  #entries = 0;
  readonly #isOnlyOne: boolean;
  #isDone = false;
  /** The text after the array in `one-array` mode. It stops growing at `TAIL_LENGTH_MAX`. */
  #tail = '';
  /** True after a top-level comma. So `[1,]` yields an empty piece, which fails to parse. */
  #isPieceDue = false;

  constructor(container: JsonContainer) {
    this.#containerDepth = container === 'members' ? { '[': 0, '{': 1 } : { '[': 1, '{': 0 };
    this.#isOnlyOne = container === 'one-array';
  }

  split(chunk: string): Iterable<string> {
    const pieces: string[] = [];
    if (this.#isDone) {
      if (this.#tail.length < TAIL_LENGTH_MAX) this.#tail += chunk;
      return pieces;
    }
    let from = 0;
    let index = 0;
    if (this.#isEscaped && chunk !== '') {
      this.#isEscaped = false;
      index = 1;
    }
    const take = (end: number): string => {
      const piece = this.#rest + chunk.slice(from, end);
      this.#rest = '';
      this.#entries = 0;
      return piece;
    };
    for (;;) {
      const pattern = this.#isInString ? INSIDE : OUTSIDE;
      pattern.lastIndex = index;
      const match = pattern.exec(chunk);
      if (match === null) break;
      const token = match[0];
      const at = match.index;
      index = at + 1;
      if (token !== '"' && token !== '\\') this.#entries += 1;
      if (this.#depth > DEPTH_MAX) return refusedAfter(pieces, `${DEPTH_MAX} levels of nesting`);
      if (this.#entries > ENTRIES_MAX) return refusedAfter(pieces, `${ENTRIES_MAX} fields and elements`);
      if (token === '"') {
        this.#isInString = !this.#isInString;
      } else if (token === '\\') {
        this.#isEscaped = index === chunk.length;
        index += 1;
      } else if (token === '{' || token === '[') {
        if (this.#depth === 0 && this.#containerDepth[token] === 1) {
          if (take(at).trim() !== '') throw unexpected();
          this.#pieceDepth = 1;
          from = index;
        }
        this.#depth += 1;
      } else if (token === ',') {
        if (this.#depth !== this.#pieceDepth) continue;
        if (this.#depth === 0) throw unexpected();
        pieces.push(take(at));
        from = index;
        this.#isPieceDue = true;
      } else {
        this.#depth -= 1;
        if (this.#depth < 0) throw unexpected();
        if (this.#depth > 0) continue;
        const piece = take(this.#pieceDepth === 1 ? at : index);
        if (piece.trim() !== '' || this.#isPieceDue) pieces.push(piece);
        from = index;
        this.#pieceDepth = 0;
        this.#isPieceDue = false;
        if (!this.#isOnlyOne) continue;
        this.#isDone = true;
        this.#tail = chunk.slice(index);
        return pieces;
      }
    }
    this.#rest += chunk.slice(from);
    const bytesMax = LIMITS.importLineBytesMax;
    return this.#rest.length > bytesMax ? refusedAfter(pieces, `${bytesMax} bytes`) : pieces;
  }

  end(): string {
    if (this.#depth > 0) {
      throw new ShiplogError(
        'bad-json',
        'the JSON ends before its last bracket is closed: is the file complete?',
      );
    }
    if (this.#rest.trim() !== '') throw unexpected();
    return this.#tail;
  }
}

function* refusedAfter(pieces: readonly string[], limit: string): Generator<string, never> {
  yield* pieces;
  throw new ShiplogError(
    'value-too-large',
    `it has more than ${limit}, expected one key with a string as its value`,
  );
}

function unexpected(): ShiplogError {
  return new ShiplogError('bad-json', 'the file is not JSON: it has other text between or after its objects');
}
