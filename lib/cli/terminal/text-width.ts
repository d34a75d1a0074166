import { stripVTControlCharacters } from 'node:util';
import type * as StringWidth from 'string-width';
import { loadPackage } from '../../env/load-package.ts';

/** Most messages have only these characters, and are spared the 40 ms that string-width takes to load. */
const NARROW = /^[ -~✓…]*$/;

/** Returns the number of columns that a line takes on a terminal. Colour codes take none. */
export function columnsOf(line: string): number {
  const text = stripVTControlCharacters(line);
  return NARROW.test(text) ? text.length : (loadPackage('string-width') as typeof StringWidth).default(text);
}

/** Cuts a line without colour codes, so that it takes at most `width` columns, with an ellipsis at its end. */
export function truncated(line: string, width: number): string {
  if (columnsOf(line) <= width) return line;
  let left = width;
  for (const { segment, index } of new Intl.Segmenter().segment(line)) {
    left -= columnsOf(segment);
    if (left < 1) return `${line.slice(0, index)}…`;
  }
  return line;
}
