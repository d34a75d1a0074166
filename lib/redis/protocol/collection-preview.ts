import { counted } from '../../base/counted.ts';
import { readableBytes } from '../../base/readable-units.ts';
import {
  countMembers,
  groupLinesIn,
  isSequenceType,
  markedTypeOf,
  typeMarkOf,
} from '../../protocol/collection-mark.ts';
import { beginsLikeRoot, validIndexIn } from '../../protocol/pages.ts';

/** Matches the end of a consumer's line or a pending entry's. No entry of a stream has a number. */
const GROUP_LINE = /,-?\d+,\d+(?:,"[\d-]+")?\],?$/m;

/**
 * Puts a stored collection, or its beginning, on one line without the mark: `(set) "red", "blue"`.
 * Returns undefined for any other text.
 */
export function collectionPreview(stored: string): string | undefined {
  const type = markedTypeOf(stored);
  if (type === undefined) return undefined;
  const label = type === 'stream' ? labelOfStream(stored) : type;
  if (beginsLikeRoot(stored)) return `(${label}) ${describeRoot(stored)}`;
  const lines = stored
    .slice(typeMarkOf(type).length)
    .split('\n')
    .map((line) => line.trim())
    .filter((line) => line !== '' && !(type === 'stream' && GROUP_LINE.test(line)));
  if (lines[0] === '[') lines.shift();
  const lastId = /"(?:lastId|topId)":"([\d-]+)"/.exec(lines.at(-1)?.startsWith(']') ? lines.pop()! : '')?.[1];
  if (lines.length === 0 && lastId !== undefined) return `(${label}) empty, last id ${lastId}`;
  return `(${label}) ${lines.join(' ')}`;
}

/** A stream that is cut off lacks the figures of its groups, but may begin with their lines. */
function labelOfStream(stored: string): string {
  if (groupLinesIn(stored) === undefined && !GROUP_LINE.test(stored)) return 'stream';
  try {
    const { groups } = JSON.parse(`{${stored.slice(stored.lastIndexOf('\n]') + 3)}`) as {
      groups: number[][];
    };
    const pendingCount = groups.reduce((count, group) => count + Number(group.at(-1)), 0);
    return `stream, ${counted(groups.length, 'group')}, ${pendingCount} pending`;
  } catch {
    return 'stream with groups';
  }
}

/** Returns the number of members in a large collection, and their size. Returns undefined for any other text. */
export function measureRoot(
  stored: string,
): { readonly members: number; readonly bytes: number } | undefined {
  const index = beginsLikeRoot(stored) ? validIndexIn(stored) : undefined;
  if (index === undefined) return undefined;
  const total = { members: 0, bytes: 0 };
  for (const [_id, _checksum, members = 0, bytes = 0] of index.entries) {
    total.members += Number(members);
    total.bytes += Number(bytes);
  }
  if (!isSequenceType(markedTypeOf(stored))) return total;
  // The root of a list or stream also holds both ends.
  if (!stored.includes('\n]')) return undefined;
  return { members: countMembers(stored), bytes: total.bytes + new TextEncoder().encode(stored).length };
}

/** Describes a large collection from its root. A truncated root gives no size. */
function describeRoot(stored: string): string {
  const size = measureRoot(stored);
  if (size === undefined) return 'a large collection';
  return `a large collection of ${counted(size.members, 'member')}, ${readableBytes(size.bytes)}`;
}
