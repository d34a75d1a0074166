import { counted } from '../base/counted.ts';
import { collectionTypeOf, headOf } from './collection-mark.ts';
import { beginsLikeHead, validIndexIn } from './pages.ts';

/**
 * Puts a stored collection, or its beginning, on one line without the mark: `(set) "red", "blue"`.
 * Returns undefined for any other text.
 */
export function collectionPreview(stored: string): string | undefined {
  const type = collectionTypeOf(stored);
  if (type === undefined) return undefined;
  if (beginsLikeHead(stored)) return `(${type}) ${describeHead(stored)}`;
  const lines = stored
    .slice(headOf(type).length)
    .split('\n')
    .map((line) => line.trim())
    .filter((line) => line !== '');
  if (lines[0] === '[') lines.shift();
  if (lines.at(-1) === ']}') lines.pop();
  return `(${type}) ${lines.join(' ')}`;
}

/** The third field of an entry counts the members under its page. A head that is cut off tells no number. */
function describeHead(stored: string): string {
  const members = validIndexIn(stored)?.entries.reduce((sum, [, , count]) => sum + Number(count), 0);
  return members ? `a large collection of ${counted(members, 'member')}` : 'a large collection';
}
