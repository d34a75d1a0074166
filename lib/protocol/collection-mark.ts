/** The mark of a collection of the Redis gateway. lib/redis/evaluator/stored/FORMAT.md describes the value. */
import { beginsLikeRoot, validIndexIn } from './pages.ts';

/** These types find a member by its name. */
export const COLLECTION_TYPES = ['hash', 'set', 'zset'] as const;
export type CollectionType = (typeof COLLECTION_TYPES)[number];

/** The collection types whose members are addressed by index. */
export const SEQUENCE_TYPES = ['list', 'stream'] as const;
export type SequenceType = (typeof SEQUENCE_TYPES)[number];

export type MarkedType = CollectionType | SequenceType;

/** The random digits keep any other value from beginning like this by accident. */
export const COLLECTION_MARK = '{"~shiplog-c7f3e19a/';

const MARKED_TYPES: readonly MarkedType[] = [...COLLECTION_TYPES, ...SEQUENCE_TYPES];

/** Returns the text with which a stored value of this type begins. */
export function typeMarkOf(type: MarkedType | 'string'): string {
  return `${COLLECTION_MARK}${type}":`;
}

/** Returns the type that a stored value claims, or undefined if the value is no collection. */
export function markedTypeOf(stored: string): MarkedType | undefined {
  return MARKED_TYPES.find((type) => stored.startsWith(typeMarkOf(type)));
}

export function isSequenceType(type: string | undefined): type is SequenceType {
  return type === 'list' || type === 'stream';
}

/** Counts the members of a stored collection without decoding them: those in its own lines, and those in its pages. */
export function countMembers(stored: string): number {
  const index = beginsLikeRoot(stored) ? validIndexIn(stored) : undefined;
  let count = index?.entries.reduce((sum, [, , members]) => sum + Number(members), 0) ?? 0;
  const start = stored.indexOf('[\n');
  if (start === -1) return count;
  // Each member begins a line, and so does the closing bracket.
  for (let at = start + 1; at !== -1; at = stored.indexOf('\n', at + 1)) count += 1;
  return count - 1 - (groupLinesIn(stored) ?? 0);
}

/** Returns how many lines of a stream belong to its consumer groups, or undefined if it has none. */
export function groupLinesIn(stored: string): number | undefined {
  const [, count] = /,"groupLines":(\d+)/.exec(stored.slice(stored.lastIndexOf('\n]'))) ?? [];
  return count === undefined ? undefined : Number(count);
}

/**
 * Finds the consumer groups that have not delivered a stream's last entry. A damaged stream has none.
 * @returns the JSON of each group's name, and the id that the group has delivered last.
 */
export function groupsBehindIn(stored: string): readonly (readonly [name: string, lastId: string])[] {
  const start = stored.indexOf('"groupLines":', stored.lastIndexOf('\n]'));
  if (start === -1) return [];
  try {
    const { topId, groups } = JSON.parse(`{${stored.slice(start)}`) as {
      topId: string;
      groups: [unknown, string][];
    };
    return groups
      .filter(([, lastId]) => lastId !== topId)
      .map(([name, lastId]) => [JSON.stringify(name), lastId]);
  } catch {
    return [];
  }
}
