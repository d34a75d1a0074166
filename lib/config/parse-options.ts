/** Parses the JSON of a configuration file into raw options and a list of problems. */
import { messageOf } from '../base/errors.ts';
import { type DocumentShape, fitsShape } from '../protocol/json-document.ts';
import { shortened, shown } from './shown.ts';

export interface ParsedOptions {
  readonly options: Readonly<Record<string, unknown>>;
  readonly problems: readonly string[];
}

const REPLACEMENT = '\uFFFD';
const REPEATED_SHOWN_MAX = 5;
const SHAPE: DocumentShape = { depthMax: 16, entriesMax: 100_000 };

export function parseOptions(path: string, text: string): ParsedOptions {
  const refused = (problem: string): ParsedOptions => ({ options: {}, problems: [problem] });
  // Refuse a file that is not valid UTF-8, because a garbled `dataDir` path could make the node start in a
  // wrong, empty directory. In `text`, invalid bytes appear as U+FFFD.
  const wrongIndex = text.indexOf(REPLACEMENT);
  if (wrongIndex >= 0) {
    const before = text.slice(0, wrongIndex);
    return refused(
      `${path} is not UTF-8 text at line ${before.split('\n').length} (byte ` +
        `${Buffer.byteLength(before)} of the file): save it as UTF-8`,
    );
  }
  if (!fitsShape(Buffer.from(text), SHAPE)) {
    return refused(`${path} has far more entries or nesting than a JSON object of options`);
  }
  let content: unknown;
  try {
    content = JSON.parse(text.replace(/^\uFEFF/, ''));
  } catch (error) {
    return refused(`${path} is not JSON: ${messageOf(error)}${adviceFor(text)}`);
  }
  if (typeof content !== 'object' || content === null || Array.isArray(content)) {
    return refused(`${path} is ${shown(content)}, expected a JSON object of options`);
  }
  const repeated = [...repeatedNames(text)].slice(0, REPEATED_SHOWN_MAX);
  return {
    options: content as Record<string, unknown>,
    problems: repeated.map(
      (name) => `${path}: ${shortened(name)} is there more than once, expected one value`,
    ),
  };
}

/** Names a habit from other formats, if the invalid JSON shows one outside its strings. */
function adviceFor(text: string): string {
  const syntax = text.replaceAll(/"[^"\\\n]*(?:\\.[^"\\\n]*)*"/g, '""');
  if (/(?:^|[\s,{])(?:\/[/*]|#)/.test(syntax)) return '; JSON has no comments';
  if (/['“”„]/.test(syntax)) return '; JSON needs straight double quotation marks';
  return /,\s*[}\]]/.test(syntax) ? '; JSON has no comma after the last entry' : '';
}

/**
 * Returns the top-level names that occur more than once in `text`, which must be valid JSON. `JSON.parse`
 * would silently keep the last value.
 */
function repeatedNames(text: string): ReadonlySet<string> {
  const seen = new Set<string>();
  const repeated = new Set<string>();
  let depth = 0;
  for (const [token, string, colon] of text.matchAll(/("(?:[^"\\]+|\\.)*")(\s*:)?|[{}[\]]/g)) {
    if (string === undefined) depth += token === '{' || token === '[' ? 1 : -1;
    else if (depth === 1 && colon !== undefined) {
      const name = JSON.parse(string) as string;
      if (seen.has(name)) repeated.add(name);
      seen.add(name);
    }
  }
  return repeated;
}
