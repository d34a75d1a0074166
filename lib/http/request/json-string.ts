import { ShiplogError } from '../../base/errors.ts';
import { parserMessageOf, kindOf } from '../../protocol/json-document.ts';
import { KIB } from '../../base/limits.ts';

const NON_STRING_LENGTH_MAX = 4 * KIB;
const EXPECTED = 'expected one string like "value"';

/**
 * Parses a body that must be exactly one JSON string.
 * @throws ShiplogError `bad-json`; `bad-utf8` for a lone surrogate.
 */
export function parseJsonString(text: string): string {
  if (text.length > NON_STRING_LENGTH_MAX) refuseNonString(text.slice(0, NON_STRING_LENGTH_MAX));
  let parsed: unknown;
  try {
    parsed = JSON.parse(text);
  } catch (error) {
    throw noJson(parserMessageOf(error));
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
  const first = /[^ \t\r\n]/.exec(beginning)?.[0];
  if (first === '"') return;
  if (first === '{' || first === '[') throw noString(first === '{' ? 'an object' : 'an array');
  throw noJson(`it begins with ${first === undefined ? 'too much white space' : JSON.stringify(first)}`);
}

function noJson(cause: string): ShiplogError {
  return new ShiplogError(
    'bad-json',
    `the body is not JSON: ${cause}; ${EXPECTED}, in straight double quotes (in a shell: -d '"value"')`,
  );
}

function noString(kind: string): ShiplogError {
  return new ShiplogError(
    'bad-json',
    `the body is ${kind}, ${EXPECTED}; to store JSON as it is, send it with Content-Type: text/plain`,
  );
}
