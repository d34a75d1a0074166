import { parseEnv } from 'node:util';
import { ShiplogError } from '../../base/errors.ts';
import type { KeyValue } from './key-value.ts';

/** Matches a blank line, a comment line or an assignment. A quoted value may span several lines. */
const ENTRY =
  /[^\S\n]*(?:(?:export[^\S\n]+)?([\w.-]+)[^\S\n]*=([^\S\n]*(?:"[^"]*"|'[^']*'|`[^`]*`|(?!["'`])[^\n]*))[^\S\n]*(?:#[^\n]*)?|#[^\n]*|)(?:\n|$)/y;

/**
 * Matches a dotenv value with a `#` that has no space before it, as in `a#b`. Node.js would read the value as
 * `a`, but a shell would read `a#b`. The import refuses such a value rather than guess.
 */
const AMBIGUOUS = /^(?:\s*(?:"[^"]*"|'[^']*'|`[^`]*`)|(?!\s*["'`])[^#]*(?<!\s))#/;

/**
 * Parses a dotenv file. This function checks the syntax of each line itself, because `parseEnv` of Node.js
 * silently skips invalid lines. It uses `parseEnv` only to decode the values.
 * @throws ShiplogError `bad-request` with the number of the invalid line.
 */
export function dotenvEntries(text: string): readonly KeyValue[] {
  const entries: KeyValue[] = [];
  const lines = text.replaceAll(/\r\n?/g, '\n');
  const lineAt = (index: number): number => lines.slice(0, index).split('\n').length;
  for (let index = 0; index < lines.length; index = ENTRY.lastIndex) {
    ENTRY.lastIndex = index;
    const match = ENTRY.exec(lines);
    if (match === null) {
      throw new ShiplogError(
        'bad-request',
        `line ${lineAt(index)} of the dotenv file is not like NAME=value, ` +
          'or has a quotation mark too few or too many',
      );
    }
    const [, key, value] = match;
    if (key === undefined) continue;
    const afterEqualsSign = match[0].slice(match[0].indexOf('=') + 1);
    if (AMBIGUOUS.test(afterEqualsSign)) {
      throw new ShiplogError(
        'bad-request',
        `line ${lineAt(index)} of the dotenv file has a # within its value: ` +
          'put the value in quotation marks, or a space before a comment',
      );
    }
    entries.push({ key, value: parseEnv(`VALUE=${value}`)['VALUE'] });
  }
  return entries;
}
