import {
  ALL_KEYS,
  type Arguments,
  type DataCommand,
  type DataCommands,
  READ,
  TWO_KEYS,
  WRITE,
  parseInteger,
  syntaxError,
} from '../commands/command.ts';
import type { Words } from '../resp/command-parser.ts';
import { type Bytes, type Reply, ReplyError } from '../resp/reply.ts';
import type { View } from '../transactions/view.ts';
import { reading, removeMembers, removing, scanning } from './members.ts';
import type { Members } from './stored-value.ts';

/** SRANDMEMBER with a negative count repeats members, so the size of the set does not bound its reply. */
const DRAWS_MAX = 100_000;
const NOT_POSITIVE = 'ERR value is out of range, must be positive';

export const SET_COMMANDS: DataCommands = {
  sadd: { arity: -3, flags: WRITE, run: (view, [key, ...names]) => add(view, key, names) },
  srem: removing('set'),
  spop: { arity: -2, flags: WRITE, run: pop },
  smove: { arity: 4, flags: WRITE, keys: TWO_KEYS, run: move },
  smembers: reading('set', 2, (members) => ({ set: [...members.keys()] })),
  sismember: reading('set', 3, (members, [name]) => Number(members.has(name))),
  smismember: reading('set', -3, (members, names) => names.map((name) => Number(members.has(name)))),
  scard: reading('set', 2, (members) => members.size),
  srandmember: { arity: -2, flags: READ, run: draw },
  sscan: scanning('set'),
  sunion: combining((first, others) => [
    ...new Set(first.concat(others.flatMap((other) => [...other.keys()]))),
  ]),
  sinter: combining((first, others) => first.filter((name) => others.every((other) => other.has(name)))),
  sdiff: combining((first, others) => first.filter((name) => !others.some((other) => other.has(name)))),
};

function add(view: View, key: Bytes, names: Words): number {
  const members = view.members(key, 'set');
  const countBefore = members.size;
  for (const name of names) members.set(name, true);
  if (members.size > countBefore) view.saveMembers(key, 'set', members);
  return members.size - countBefore;
}

/** SPOP key [count] */
function pop(view: View, [key, ...options]: Arguments): Reply {
  const count = parseCount(options, NOT_POSITIVE);
  if (count !== undefined && count < 0) throw new ReplyError(NOT_POSITIVE);
  const names = drawDistinct(view, key, count ?? 1);
  removeMembers(view, key, 'set', names);
  return count === undefined ? (names[0] ?? null) : { set: names };
}

/** SRANDMEMBER key [count] */
function draw(view: View, [key, ...options]: Arguments): Reply {
  const count = parseCount(options);
  if (count === undefined) return drawDistinct(view, key, 1)[0] ?? null;
  if (count >= 0) return drawDistinct(view, key, count);
  if (count < -DRAWS_MAX) throw new ReplyError(`ERR value is out of range, must be at least ${-DRAWS_MAX}`);
  const names = [...view.members(key, 'set').keys()];
  if (names.length === 0) return [];
  return Array.from({ length: -count }, () => names[view.randomBelow(names.length)]!);
}

function parseCount([count, ...rest]: Words, message?: string): number | undefined {
  if (rest.length > 0) throw syntaxError();
  return count === undefined ? undefined : Number(parseInteger(count, message));
}

/** Makes the first `count` steps of a Fisher-Yates shuffle. */
function drawDistinct(view: View, key: Bytes, count: number): Bytes[] {
  const names = [...view.members(key, 'set').keys()];
  if (count >= names.length) return names;
  for (let index = 0; index < count; index += 1) {
    const drawn = index + view.randomBelow(names.length - index);
    [names[index], names[drawn]] = [names[drawn]!, names[index]!];
  }
  return names.slice(0, count);
}

function move(view: View, [from, to, name]: Arguments): Reply {
  const source = view.members(from, 'set');
  if (source.size === 0) return 0;
  // This read refuses a target of another type before the source changes.
  view.members(to, 'set');
  if (from === to || !source.has(name)) return Number(source.has(name));
  add(view, to, [name]);
  return removeMembers(view, from, 'set', [name]);
}

function combining(combine: (first: Bytes[], others: readonly Members<'set'>[]) => Bytes[]): DataCommand {
  return {
    arity: -2,
    flags: READ,
    keys: ALL_KEYS,
    run(view, [firstKey, ...otherKeys]) {
      const first = [...view.members(firstKey, 'set').keys()];
      const others = [...new Set(otherKeys)].map((key) => view.members(key, 'set'));
      return { set: combine(first, others) };
    },
  };
}
