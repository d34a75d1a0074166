/** Picks random members of a hash, set or sorted set. */
import { type Bytes, type Reply, ReplyError } from '../resp/reply.ts';
import type { Argv } from '../resp/argv.ts';
import type { MemberMap } from '../stored/member-map.ts';
import type { View } from '../view/view.ts';
import { type DataCommand, READ, parseInteger, syntaxError } from './command.ts';

/** Limits a negative count, which allows duplicates, so the collection's size does not bound the reply. */
const DRAWS_MAX = 100_000;

/** Picks `count` distinct random members. A negative count allows duplicates, as in SRANDMEMBER. */
export function drawNames(view: View, members: MemberMap, count: number): Bytes[] {
  if (count < -DRAWS_MAX) throw new ReplyError(`ERR value is out of range, must be at least ${-DRAWS_MAX}`);
  if (count >= members.size || members.size === 0) return members.keys();
  if (count < 0) return members.keysAt(Array.from({ length: -count }, () => view.randomBelow(members.size)));
  // Run the first `count` steps of a Fisher-Yates shuffle. To save memory, store only the swapped indexes.
  const moved = new Map<number, number>();
  const indexes = Array.from({ length: count }, (_, index) => {
    const drawn = index + view.randomBelow(members.size - index);
    const chosen = moved.get(drawn) ?? drawn;
    moved.set(drawn, moved.get(index) ?? index);
    return chosen;
  });
  return members.keysAt(indexes);
}

/** HRANDFIELD and ZRANDMEMBER: key [count [WITHVALUES | WITHSCORES]] */
export function drawingWithContents(type: 'hash' | 'zset', option: string): DataCommand {
  return {
    arity: -2,
    flags: READ,
    run(view, [key, ...args]): Reply {
      const [countText, ...options]: Argv = args;
      const count = countText === undefined ? undefined : Number(parseInteger(countText));
      if (options.length > 1 || options.some((each) => each.toUpperCase() !== option)) throw syntaxError();
      const members = view.members(key, type);
      const names = drawNames(view, members, count ?? 1);
      if (count === undefined) return names[0] ?? null;
      if (options.length === 0) return names;
      return {
        pairs: names.map((name) => {
          const content = members.get(name) ?? null;
          return [name, typeof content === 'number' ? { double: content } : content];
        }),
      };
    },
  };
}
