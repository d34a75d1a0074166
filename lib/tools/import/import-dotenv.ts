import { parseEnv } from 'node:util';
import { ShiplogError } from '../../base/errors.ts';
import type { KeyValue } from './key-value.ts';

const BLANK_OR_COMMENT = /[^\S\n]*(?:#[^\n]*)?(?:\n|$)/y;
const NAME = /[^\S\n]*(?:export[^\S\n]+)?([\w.-]+)[^\S\n]*=[^\S\n]*/y;

/**
 * The ways to read a value. The first one counts after which the line holds no more than a comment. Their
 * order lets `\"` be a quotation mark in `"a \"b\""`, and the end of the value in `"C:\dir\"`.
 * No form repeats a group for each escape, because millions of those overflow the stack.
 */
const VALUE_FORMS = [
  // A value without quotation marks ends at a comment.
  /(?!["'`])[^#\n]*/y,
  // A quoted value on one line may have escapes.
  /(["'])[^\n]*?(?<!\\)(?:\\\\)*\1/y,
  // Node.js ends a value at the next quotation mark, on whichever line.
  /"[^"]*"|'[^']*'|`[^`]*`/y,
  // A quoted value of several lines may have escapes, too.
  /(["']).*?(?<!\\)(?:\\\\)*\1/sy,
];

const QUOTED = /^["'`]/;

/**
 * Parses a dotenv file. This function checks the syntax of each line itself, because `parseEnv` of Node.js
 * silently skips invalid lines, and cuts a value at an escaped quotation mark.
 * @throws ShiplogError `bad-request` with the number of the invalid line.
 */
export function dotenvEntries(content: string): readonly KeyValue[] {
  const entries: KeyValue[] = [];
  const text = content.replaceAll(/\r\n?/g, '\n');
  let index = 0;
  const fail = (fault: string): never => {
    const line = text.slice(0, index).split('\n').length;
    throw new ShiplogError('bad-request', `line ${line} of the dotenv file ${fault}`);
  };
  while (index < text.length) {
    const skipped = matchAt(BLANK_OR_COMMENT, text, index);
    if (skipped !== null) {
      index += skipped[0].length;
      continue;
    }
    const [start, key] = matchAt(NAME, text, index) ?? fail('is not like NAME=value');
    const value =
      valueAt(text, index + start.length) ??
      fail(
        'has a quotation mark that is not closed, or text after the closing one: write \\" within a value',
      );
    index += start.length + value.length;
    // Node.js reads `a#b` as `a`, but a shell reads `a#b`. The import refuses such a value rather than guess.
    if (!QUOTED.test(value) && /\S#/.test(text.slice(index - 1, index + 1))) {
      fail('has a # within its value: put the value in quotation marks, or a space before a comment');
    }
    entries.push({ key, value: decoded(value) });
  }
  return entries;
}

function valueAt(text: string, index: number): string | undefined {
  for (const form of VALUE_FORMS) {
    const value = matchAt(form, text, index)?.[0];
    if (value !== undefined && matchAt(BLANK_OR_COMMENT, text, index + value.length) !== null) return value;
  }
  return undefined;
}

function decoded(value: string): string | undefined {
  const mark = QUOTED.exec(value)?.[0];
  const inner = value.slice(1, -1);
  if (mark === undefined || !inner.includes(mark)) return parseEnv(`VALUE=${value}`)['VALUE'];
  // An author who escapes quotation marks also escapes backslashes.
  return inner.replaceAll(/\\(.)/g, (escape, character: string) => {
    if (character === mark || character === '\\') return character;
    return character === 'n' && mark === '"' ? '\n' : escape;
  });
}

function matchAt(stickyPattern: RegExp, text: string, index: number): RegExpExecArray | null {
  stickyPattern.lastIndex = index;
  return stickyPattern.exec(text);
}
