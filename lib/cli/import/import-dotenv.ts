import { parseEnv } from 'node:util';
import { ShiplogError } from '../../base/errors.ts';
import type { KeyValue } from './key-value.ts';

/** An assignment, whose value may be quoted and then have several lines; or a line that has none. */
const ENTRY =
  /[^\S\n]*(?:(?:export[^\S\n]+)?([\w.-]+)[^\S\n]*=([^\S\n]*(?:"[^"]*"|'[^']*'|`[^`]*`|(?!["'`])[^\n]*))[^\S\n]*(?:#[^\n]*)?|#[^\n]*|)(?:\n|$)/y;

/** A # with no space before it begins a comment for Node.js, and is a part of the value for a shell. */
const AMBIGUOUS = /^(?:\s*(?:"[^"]*"|'[^']*'|`[^`]*`)|(?!\s*["'`])[^#]*(?<!\s))#/;

/**
 * Node.js reads the values, but passes over what it does not understand.
 * @throws ShiplogError `bad-request` naming a line that is no assignment.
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
