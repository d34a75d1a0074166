import { collectionTypeOf, headOf } from './collection-mark.ts';

/**
 * Puts a stored collection, or its beginning, on one line without the mark: `(set) "red", "blue"`.
 * Returns undefined for any other text.
 */
export function collectionPreview(stored: string): string | undefined {
  const type = collectionTypeOf(stored);
  if (type === undefined) return undefined;
  const lines = stored
    .slice(headOf(type).length)
    .split('\n')
    .map((line) => line.trim())
    .filter((line) => line !== '');
  if (lines[0] === '[') lines.shift();
  if (lines.at(-1) === ']}') lines.pop();
  return `(${type}) ${lines.join(' ')}`;
}
