/**
 * A fast parser for a batch request that has only unconditional `set` operations:
 *
 *   {"operations":[{"set":"key","value":"text"}, …]}
 *
 * It encodes the operations directly into the log's format, without creating strings or objects. The body may
 * have any white space, and any escape except `\u`. If the body does not have this form, the parser returns
 * undefined, and the caller falls back to `JSON.parse`.
 */
import { LIMITS } from '../../base/limits.ts';
import { isText } from '../../base/utf8.ts';
import {
  type ByteRange,
  type EncodedPuts,
  OPERATION_HEADER_BYTES,
  encodePutHeader,
} from '../../protocol/operation-codec.ts';

const SPACE = 0x20;
const QUOTE = 0x22;
const BACKSLASH = 0x5c;
/** The fixed parts of the JSON. A space in these patterns matches any amount of white space, or none. */
const [BEGINNING, BEFORE_KEY, BEFORE_VALUE, BETWEEN, END] = [
  ' { "operations" : [',
  ' { "set" : "',
  ' , "value" : "',
  ' } ,',
  ' } ] } ',
].map((text) => Buffer.from(text)) as [Buffer, Buffer, Buffer, Buffer, Buffer];
/** Maps the character after a backslash to the byte that the escape stands for. */
const ESCAPES = new Map(
  Object.entries({ '"': '"', '\\': '\\', '/': '/', b: '\b', f: '\f', n: '\n', r: '\r', t: '\t' }).map(
    ([letter, meant]) => [letter.charCodeAt(0), meant.charCodeAt(0)],
  ),
);

export function plainSetsIn(body: ByteRange): EncodedPuts | undefined {
  return body.end - body.start <= LIMITS.groupBytesMax && isText(body.bytes, body.start, body.end)
    ? new Scanner(body).scan()
    : undefined;
}

class Scanner {
  readonly #body: ByteRange;
  /** The operations in the log's format. That is shorter than the JSON, so the body's size is enough. */
  readonly #payload: Buffer;
  #index: number;
  #length = 0;

  constructor(body: ByteRange) {
    this.#body = body;
    this.#payload = Buffer.allocUnsafe(body.end - body.start);
    this.#index = body.start;
  }

  scan(): EncodedPuts | undefined {
    if (!this.#skip(BEGINNING)) return undefined;
    for (let operationCount = 1; operationCount <= LIMITS.batchOperationsMax; operationCount += 1) {
      const start = this.#length;
      this.#length += OPERATION_HEADER_BYTES;
      const keyBytes = this.#skip(BEFORE_KEY) ? this.#copyString() : -1;
      const valueBytes =
        keyBytes > 0 && keyBytes <= LIMITS.keyBytesMax && this.#skip(BEFORE_VALUE) ? this.#copyString() : -1;
      if (valueBytes === -1) return undefined;
      encodePutHeader(this.#payload, start, keyBytes, valueBytes);
      if (!this.#skip(BETWEEN)) {
        return this.#skip(END) && this.#index === this.#body.end
          ? { payload: this.#payload.subarray(0, this.#length), operationCount }
          : undefined;
      }
    }
    return undefined;
  }

  /** Advances past `expected`. Returns false, without advancing, if the input does not match. */
  #skip(expected: Buffer): boolean {
    const { bytes, end } = this.#body;
    let index = this.#index;
    for (let at = 0; at < expected.length; at += 1) {
      if (expected[at] === SPACE) while (index < end && isWhiteSpace(bytes[index]!)) index += 1;
      else if (index < end && bytes[index] === expected[at]) index += 1;
      else return false;
    }
    this.#index = index;
    return true;
  }

  /**
   * Copies a JSON string to the payload, and advances past its closing quote.
   * @returns the number of bytes copied, or -1 if the string is invalid or has a `\u` escape.
   */
  #copyString(): number {
    const { bytes, end } = this.#body;
    const payload = this.#payload;
    const start = this.#length;
    for (let index = this.#index, length = start; index < end; index += 1, length += 1) {
      let byte = bytes[index]!;
      if (byte === QUOTE) {
        this.#index = index + 1;
        this.#length = length;
        return length - start;
      }
      if (byte < SPACE) break;
      if (byte === BACKSLASH) byte = ESCAPES.get(bytes[(index += 1)]!) ?? 0;
      if (byte === 0) break;
      payload[length] = byte;
    }
    return -1;
  }
}

function isWhiteSpace(byte: number): boolean {
  return byte <= SPACE && (byte === SPACE || byte === 0x0a || byte === 0x0d || byte === 0x09);
}
