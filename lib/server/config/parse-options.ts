/** The options in the text of a configuration file, or what is wrong with it. */
import { messageOf } from '../../base/errors.ts';
import { shortened, shown } from './shown.ts';

export interface ParsedOptions {
  readonly options: Readonly<Record<string, unknown>>;
  readonly problems: readonly string[];
}

const REPLACEMENT = '\uFFFD';
const REPEATED_SHOWN_MAX = 5;

export function parseOptions(path: string, text: string): ParsedOptions {
  const refused = (problem: string): ParsedOptions => ({ options: {}, problems: [problem] });
  // Bytes that are no UTF-8 were decoded as this character. In a path they would name another directory, an
  // empty one.
  const wrongIndex = text.indexOf(REPLACEMENT);
  if (wrongIndex >= 0) {
    const before = text.slice(0, wrongIndex);
    return refused(
      `${path} is not UTF-8 text at line ${before.split('\n').length} (byte ` +
        `${Buffer.byteLength(before)} of the file): save it as UTF-8`,
    );
  }
  let content: unknown;
  try {
    content = JSON.parse(text.replace(/^\uFEFF/, ''));
  } catch (error) {
    return refused(`${path} is not JSON: ${messageOf(error)}`);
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

/**
 * Names that an object has several times. JSON.parse takes the last value, and does not tell. `text` is valid
 * JSON.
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
