import { counted } from '../base/counted.ts';
import { readableBytes } from '../base/readable-units.ts';
import { countMembers, headOf, isSequenceType, markedTypeOf } from './collection-mark.ts';
import { beginsLikeHead, validIndexIn } from './pages.ts';

/**
 * Puts a stored collection, or its beginning, on one line without the mark: `(set) "red", "blue"`.
 * Returns undefined for any other text.
 */
export function collectionPreview(stored: string): string | undefined {
  const type = markedTypeOf(stored);
  if (type === undefined) return undefined;
  if (beginsLikeHead(stored)) return `(${type}) ${describeHead(stored)}`;
  const lines = stored
    .slice(headOf(type).length)
    .split('\n')
    .map((line) => line.trim())
    .filter((line) => line !== '');
  if (lines[0] === '[') lines.shift();
  const lastId = /"lastId":"([\d-]+)"/.exec(lines.at(-1)?.startsWith(']') ? lines.pop()! : '')?.[1];
  if (lines.length === 0 && lastId !== undefined) return `(${type}) empty, last id ${lastId}`;
  return `(${type}) ${lines.join(' ')}`;
}

/** Returns the number of members in a large collection, and their size. Returns undefined for any other text. */
export function measureHead(
  stored: string,
): { readonly members: number; readonly bytes: number } | undefined {
  const index = beginsLikeHead(stored) ? validIndexIn(stored) : undefined;
  if (index === undefined) return undefined;
  const total = { members: 0, bytes: 0 };
  for (const [_id, _checksum, members = 0, bytes = 0] of index.entries) {
    total.members += Number(members);
    total.bytes += Number(bytes);
  }
  if (!isSequenceType(markedTypeOf(stored))) return total;
  // The head of a list or stream also holds both ends.
  if (!stored.includes('\n]')) return undefined;
  return { members: countMembers(stored), bytes: total.bytes + new TextEncoder().encode(stored).length };
}

/** A head that is cut off tells no size. */
function describeHead(stored: string): string {
  const size = measureHead(stored);
  if (size === undefined) return 'a large collection';
  return `a large collection of ${counted(size.members, 'member')}, ${readableBytes(size.bytes)}`;
}
