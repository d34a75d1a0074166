/** Applies a mutant's edit to the text of a module, however the formatter has laid that text out. */
import { readFileSync } from 'node:fs';
import type { Edit, Mutant } from './mutant.ts';

const LIB = new URL('../../../../lib/', import.meta.url);

/**
 * Returns the text of each module that the mutant edits, by the module's URL.
 * @throws Error if an edit does not fit, since a mutant must not become harmless unnoticed.
 */
export function editedSources({ name, edits = [] }: Mutant): ReadonlyMap<string, string> {
  const sources = new Map<string, string>();
  for (const edit of edits) {
    const url = new URL(edit.file, LIB);
    sources.set(url.href, applyEdit(sources.get(url.href) ?? readFileSync(url, 'utf8'), edit, name));
  }
  return sources;
}

/** @throws Error unless the text of the edit occurs exactly once. */
export function applyEdit(text: string, { file, from, to }: Edit, mutant: string): string {
  const pattern = patternOf(from);
  const count = text.match(pattern)?.length ?? 0;
  if (count !== 1) {
    throw new Error(
      `the mutant ${mutant} no longer fits lib/${file}, which has its text ${count} times: ${from.trim()}`,
    );
  }
  return text.replace(pattern, () => to);
}

/**
 * The pattern allows white space and line comments between tokens, and a trailing comma before a closing
 * bracket.
 */
function patternOf(code: string): RegExp {
  const tokens = code.replaceAll(/,(?=\s*[)\]}])/g, '').match(/\w+|\S/g) ?? [];
  const parts = tokens.map((token, index) => {
    const escaped = /^\w/.test(token) ? token : `\\${token}`;
    return index > 0 && ')]}'.includes(token) ? `(?:,\\s*)?${escaped}` : escaped;
  });
  return new RegExp(parts.join('(?:\\s|//.*\\n)*'), 'g');
}
