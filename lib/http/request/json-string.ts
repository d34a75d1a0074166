import { ShiplogError } from '../../base/errors.ts';
import { parserMessageOf, kindOf } from '../../protocol/json-document.ts';
import { KIB, MIB } from '../../base/limits.ts';

/**
 * Parses a body that must be exactly one JSON string.
 * @throws ShiplogError `bad-json` with the position of the fault; `bad-utf8` for a lone surrogate.
 */
export function parseJsonString(text: string): string {
  if (text.length > NON_STRING_LENGTH_MAX) refuseNonString(text.slice(0, NON_STRING_LENGTH_MAX));
  let parsed: unknown;
  try {
    parsed = JSON.parse(text);
  } catch (error) {
    throw new ShiplogError(
      'bad-json',
      text.length > DIAGNOSED_LENGTH_MAX ? `the body is not JSON: ${parserMessageOf(error)}` : diagnose(text),
    );
  }
  if (typeof parsed !== 'string') throw noString(kindOf(parsed));
  if (!parsed.isWellFormed()) {
    const index = parsed.search(/\p{Surrogate}/u);
    const escape = `\\u${parsed.charCodeAt(index).toString(16)}`;
    throw new ShiplogError(
      'bad-utf8',
      `the string holds the lone surrogate ${escape} as character ${index}, which no UTF-8 text can hold`,
    );
  }
  return parsed;
}

/**
 * Refuses a long body that does not start with a string, without parsing it. Parsing megabytes of brackets
 * would create most of a gigabyte of objects.
 */
function refuseNonString(beginning: string): void {
  const first = beginning[skipSpace(beginning, 0)];
  if (first === '"') return;
  if (first === '{' || first === '[') throw noString(first === '{' ? 'an object' : 'an array');
  throw new ShiplogError(
    'bad-json',
    first === undefined
      ? `the body begins with ${beginning.length} characters of white space, ` +
          `expected one string like ${EXAMPLE}`
      : diagnose(beginning),
  );
}

function noString(kind: string): ShiplogError {
  return new ShiplogError(
    'bad-json',
    `the body is ${kind}, expected one string like ${EXAMPLE}; to store JSON as it is, ` +
      'send it with Content-Type: text/plain',
  );
}

const NON_STRING_LENGTH_MAX = 4 * KIB;
/** `diagnose` is much slower than `JSON.parse`, so a longer body gets the message of the latter. */
const DIAGNOSED_LENGTH_MAX = MIB;
const EXAMPLE = '"value"';
const TYPOGRAPHIC_QUOTES = '“”„‟«»';
const SINGLE_QUOTES = "'‘’`";

/**
 * Explains why a text is not a JSON string. The messages of `JSON.parse` are cryptic and often lack the
 * position.
 */
function diagnose(text: string): string {
  const start = skipSpace(text, 0);
  if (start === text.length) return `the body is empty, expected one string like ${EXAMPLE}`;

  const first = text[start]!;
  if (TYPOGRAPHIC_QUOTES.includes(first)) {
    return (
      `the body begins with the typographic quote ${first} at position ${start}, ` +
      'expected a straight one ("): type the command again instead of pasting it'
    );
  }
  if (SINGLE_QUOTES.includes(first)) {
    return `the body begins with ${first} at position ${start}, expected a double quote (")`;
  }
  if (first === '\ufeff') {
    return `the body begins with a byte order mark, expected one string like ${EXAMPLE}`;
  }
  if (first !== '"') {
    return (
      `the body has ${JSON.stringify(first)} at position ${start}, ` +
      `expected one string like ${EXAMPLE} (a shell takes the quotes away: write -d '${EXAMPLE}')`
    );
  }

  const end = endOfString(text, start);
  if (typeof end === 'string') return end;
  const rest = skipSpace(text, end);
  return (
    `the string ends at position ${end - 1}, ` +
    `but ${JSON.stringify(text.slice(rest, rest + 1))} follows at position ${rest}, ` +
    'expected nothing more'
  );
}

/** Returns the index after the closing quote, or a message that describes the fault in the string. */
function endOfString(text: string, start: number): number | string {
  for (let index = start + 1; index < text.length; index += 1) {
    const char = text[index]!;
    if (char === '"') return index + 1;
    if (char < ' ') {
      return (
        `the string has the control character ${JSON.stringify(char)} at position ${index}, ` +
        `expected an escape like \\n`
      );
    }
    if (char !== '\\') continue;
    const escape = /^\\(?:["\\/bfnrt]|u[0-9a-fA-F]{4})/.exec(text.slice(index, index + 6));
    if (escape === null) {
      return `the string has the bad escape ${JSON.stringify(text.slice(index, index + 2))} at position ${index}`;
    }
    index += escape[0].length - 1;
  }
  return `the string that begins at position ${start} has no closing quote`;
}

function skipSpace(text: string, from: number): number {
  return from + text.slice(from).search(/[^ \t\r\n]|$/);
}
