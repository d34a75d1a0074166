/** Parses and validates the JSON bodies that clients send. */
import { isUtf8 } from 'node:buffer';
import { ShiplogError } from '../base/errors.ts';
import { KIB, LIMITS } from '../base/limits.ts';
import { type Value, isBase64, valueInDocument } from './value.ts';

export type JsonObject = Readonly<Record<string, unknown>>;

const SHAPE_CHECK_BYTES_MIN = 4 * KIB;

export interface DocumentShape {
  readonly depthMax: number;
  /** The maximum number of object fields and array elements in the whole document. */
  readonly entriesMax: number;
  /** Creates the error for a document that is far too large for this shape. The default is `bad-json`. */
  readonly tooLarge?: () => ShiplogError;
}

/**
 * Parses a JSON document that must be an object.
 *
 * A few megabytes of brackets could parse into hundreds of megabytes of objects, so `shape` is applied to a
 * long document first. One with too many entries is refused. An array or object that lies too deep is
 * emptied, so that the caller can still report which field has the wrong type.
 * @param what names the document in error messages.
 * @throws ShiplogError `bad-utf8`, `bad-json`.
 */
export function parseJsonObject(bytes: Buffer, what: string, shape: DocumentShape): JsonObject {
  if (!isUtf8(bytes)) throw new ShiplogError('bad-utf8', `${what} is not valid UTF-8`);
  const fitting = bytes.length < SHAPE_CHECK_BYTES_MIN ? bytes : withinShape(bytes, shape);
  if (fitting === undefined) {
    throw (
      shape.tooLarge?.() ??
      new ShiplogError(
        'bad-json',
        `${what} has far more fields, numbers or white space than anything that is expected here`,
      )
    );
  }
  const text = fitting.toString();
  let parsed: unknown;
  try {
    parsed = JSON.parse(text);
  } catch (error) {
    throw new ShiplogError('bad-json', `${what} is not JSON: ${parserMessageOf(error)}`);
  }
  if (typeof parsed !== 'object' || parsed === null || Array.isArray(parsed)) {
    throw new ShiplogError('bad-json', `${what} is ${kindOf(parsed)}, expected an object`);
  }
  return parsed as JsonObject;
}

/** Checks a document's size and nesting without parsing it. */
export function fitsShape(bytes: Buffer, shape: DocumentShape): boolean {
  return withinShape(bytes, shape) === bytes;
}

/** @throws ShiplogError `bad-request`, which names the first field that is not in `known`. */
export function checkFields(object: JsonObject, known: readonly string[], what: string): void {
  for (const name of Object.keys(object)) {
    if (!known.includes(name)) {
      throw new ShiplogError(
        'bad-request',
        `${what} has the field ${JSON.stringify(name.slice(0, 100))}, expected ${known.join(', ')}`,
      );
    }
  }
}

/** The JSON fields that can hold a value. An object has exactly one of them. */
export const VALUE_FIELDS = ['value', 'base64'] as const;

/**
 * Validates the field `value` or `base64` of a JSON object, and returns the value.
 * @param where goes in front of field names in error messages. It is empty or ends with a dot.
 * @throws ShiplogError `bad-request`, `bad-utf8`, `value-too-large`.
 */
export function valueIn({ value, base64 }: JsonObject, where = ''): Value {
  if (base64 === undefined) return checkValue(value, `${where}value`);
  if (value !== undefined) {
    throw new ShiplogError(
      'bad-request',
      `${where}value and ${where}base64 are both there, expected one of them`,
    );
  }
  if (typeof base64 !== 'string') {
    throw new ShiplogError('bad-request', `${where}base64 is ${kindOf(base64)}, expected a string`);
  }
  // Check the size first. It needs no scan of the text.
  const bytes = Buffer.byteLength(base64, 'base64');
  if (bytes > LIMITS.valueBytesMax) throw valueTooLarge(`${bytes} bytes in ${where}base64`);
  if (!isBase64(base64)) {
    throw new ShiplogError(
      'bad-request',
      `${where}base64 is malformed, expected the standard alphabet (with + and /), ` +
        'padding with =, and no line breaks',
    );
  }
  return valueInDocument({ base64 });
}

/** @throws ShiplogError `bad-request`, `bad-utf8`, `value-too-large`. */
function checkValue(value: unknown, where: string): string {
  if (typeof value !== 'string') {
    throw new ShiplogError('bad-request', `${where} is ${kindOf(value)}, expected a string`);
  }
  if (!value.isWellFormed()) {
    throw new ShiplogError('bad-utf8', `${where} holds a lone surrogate, which no UTF-8 text can hold`);
  }
  // A UTF-16 unit takes at most three bytes, so a short value needs no count.
  if (value.length * 3 > LIMITS.valueBytesMax) {
    const bytes = Buffer.byteLength(value);
    if (bytes > LIMITS.valueBytesMax) throw valueTooLarge(`${bytes} bytes in ${where}`);
  }
  return value;
}

/**
 * Validates a key from a JSON body.
 * @param where names the field in error messages.
 * @throws ShiplogError `bad-key`.
 */
export function checkKey(key: unknown, where: string): string {
  if (typeof key !== 'string') {
    throw new ShiplogError('bad-key', `${where} is ${kindOf(key)}, expected a key as a string`);
  }
  if (!key.isWellFormed()) {
    throw new ShiplogError('bad-key', `${where} holds a lone surrogate, which no UTF-8 text can hold`);
  }
  // A UTF-16 unit takes at most three bytes, so a short key needs no count.
  const bytes = key.length * 3 <= LIMITS.keyBytesMax ? key.length : Buffer.byteLength(key);
  if (bytes === 0) {
    throw new ShiplogError('bad-key', `${where} is empty, expected a key of at least one byte`);
  }
  if (bytes > LIMITS.keyBytesMax) {
    throw new ShiplogError(
      'bad-key',
      `${where} is ${bytes} bytes long, expected at most ${LIMITS.keyBytesMax}`,
    );
  }
  return key;
}

export function valueTooLarge(got: string): ShiplogError {
  return new ShiplogError(
    'value-too-large',
    `the value has ${got}, expected at most ${LIMITS.valueBytesMax} bytes`,
  );
}

/** Describes the type of a JSON value for an error message, such as "an array". */
export function kindOf(parsed: unknown): string {
  if (parsed === undefined) return 'missing';
  if (parsed === null) return 'null';
  if (Array.isArray(parsed)) return 'an array';
  return typeof parsed === 'object' ? 'an object' : `a ${typeof parsed}`;
}

/** Returns the JSON parser's error message without its excerpt of the input, which may be long or secret. */
export function parserMessageOf(error: unknown): string {
  return (error as Error).message.replace(/, "?\.{0,3}"[^]* is not valid JSON$/, '').slice(0, 200);
}

const QUOTE = 0x22;
const COMMA = 0x2c;
const BACKSLASH = 0x5c;
const OPENING_BRACKET = 0x5b;
const CLOSING_BRACKET = 0x5d;
const OPENING_BRACE = 0x7b;
const CLOSING_BRACE = 0x7d;
/**
 * The bytes outside strings that a document may have per allowed entry. Without this limit, 100 MB of digits
 * would block the event loop.
 */
const LOOSE_BYTES_PER_ENTRY = 128;
/** Within this distance, a loop finds the end of a string faster than `indexOf`. */
const NEAR_BYTES = 64;

/**
 * Enforces the limits in a `DocumentShape`, without checking that the JSON is valid.
 * @returns the document, in which arrays and objects that lie too deep have been emptied. Returns undefined
 * if it has too many entries, or too many bytes outside strings.
 */
function withinShape(bytes: Buffer, { depthMax, entriesMax }: DocumentShape): Buffer | undefined {
  const kept: Buffer[] = [];
  let keptFrom = 0;
  let depth = 0;
  let entries = 1;
  let looseBytesLeft = LOOSE_BYTES_PER_ENTRY * entriesMax;
  for (let index = 0; index < bytes.length; index += 1) {
    const byte = bytes[index]!;
    looseBytesLeft -= 1;
    if (byte === QUOTE) {
      index = endOfString(bytes, index);
    } else if (byte === OPENING_BRACE || byte === OPENING_BRACKET) {
      if (depth < depthMax) {
        depth += 1;
      } else {
        kept.push(bytes.subarray(keptFrom, index + 1));
        index = endOfNested(bytes, index);
        keptFrom = index;
        entries += 1;
      }
    } else if (byte === CLOSING_BRACE || byte === CLOSING_BRACKET) {
      depth -= 1;
    } else if (byte === COMMA) {
      entries += 1;
    }
    if (entries > entriesMax || looseBytesLeft < 0) return undefined;
  }
  return kept.length === 0 ? bytes : Buffer.concat([...kept, bytes.subarray(keptFrom)]);
}

/** Returns the index of the bracket that closes the one at `start`, or `bytes.length` if there is none. */
function endOfNested(bytes: Buffer, start: number): number {
  let depth = 0;
  for (let index = start; index < bytes.length; index += 1) {
    const byte = bytes[index]!;
    if (byte === QUOTE) index = endOfString(bytes, index);
    else if (byte === OPENING_BRACE || byte === OPENING_BRACKET) depth += 1;
    else if (byte === CLOSING_BRACE || byte === CLOSING_BRACKET) depth -= 1;
    if (depth === 0) return index;
  }
  return bytes.length;
}

/** Returns the index of the quote that closes the one at `start`, or `bytes.length` if there is none. */
function endOfString(bytes: Buffer, start: number): number {
  let index = start + 1;
  for (;;) {
    for (const nearIndex = Math.min(index + NEAR_BYTES, bytes.length); index < nearIndex; index += 1) {
      const byte = bytes[index];
      if (byte === QUOTE) return index;
      // Skip the escaped character, which may be a quote.
      if (byte === BACKSLASH) index += 1;
    }
    const quote = bytes.indexOf(QUOTE, index);
    if (quote === -1) return bytes.length;
    let backslashes = 0;
    while (quote - 1 - backslashes >= index && bytes[quote - 1 - backslashes] === BACKSLASH) backslashes += 1;
    if (backslashes % 2 === 0) return quote;
    index = quote + 1;
  }
}
