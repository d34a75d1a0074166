/**
 * A ledger is a collection that shows whether it is whole, whatever an undo or a flush has done to it. Its members
 * are numbers, and one more member holds their sum. Each transaction changes both.
 *
 *     hash         8 → 8, 27 → 27, sum → 35
 *     sorted set   the same, with scores
 *     set          8, 27, sum:35
 */
import { type DataType, HASH, SET, SORTED_SET } from '../data-types.ts';
import type { Members } from '../read-back.ts';

export const LEDGER_TYPES: readonly DataType[] = [HASH, SET, SORTED_SET];
/** There are few numbers, so that pages come back under the ids of orphans. Cubes rarely add up alike. */
export const NUMBERS: readonly number[] = Array.from({ length: 32 }, (_, index) => (101 + index) ** 3);
/** A new ledger has these numbers, which are enough for pages. */
export const FIRST_NUMBERS: readonly number[] = NUMBERS.slice(0, 20);

export interface Ledger {
  readonly key: string;
  readonly type: DataType;
}

/**
 * Adds a number to a ledger, or removes it if the ledger has it. A missing ledger first gets `FIRST_NUMBERS`.
 * The arguments are the name of the type, the number, and the seconds that a new ledger lives, or 0.
 */
export const TOGGLE_SCRIPT = `
local key, kind, number = KEYS[1], ARGV[1], ARGV[2]
local function add(member, value)
  if kind == '${HASH.name}' then return redis.call('hset', key, member, value) end
  if kind == '${SET.name}' then return redis.call('sadd', key, member) end
  return redis.call('zadd', key, value, member)
end
local function remove(member)
  return redis.call(kind == '${HASH.name}' and 'hdel' or kind == '${SET.name}' and 'srem' or 'zrem', key, member)
end
local function addToSum(amount)
  if kind == '${HASH.name}' then return redis.call('hincrby', key, 'sum', amount) end
  if kind ~= '${SET.name}' then return redis.call('zincrby', key, amount, 'sum') end
  for _, member in ipairs(redis.call('smembers', key)) do
    if member:sub(1, 4) == 'sum:' then
      amount = amount + member:sub(5)
      remove(member)
    end
  end
  add('sum:' .. amount)
end
local amount = 0
local isNew = redis.call('exists', key) == 0
if isNew then
  for _, first in ipairs({${FIRST_NUMBERS.join()}}) do
    add(first, first)
    amount = amount + first
  end
end
if remove(number) == 1 then amount = amount - number else add(number, number) amount = amount + number end
addToSum(amount)
if isNew and ARGV[3] ~= '0' then redis.call('expire', key, ARGV[3]) end
return 1`;

/** Returns `count` ledgers of each type. */
export function ledgersOf(prefix: string, count: number): Ledger[] {
  return LEDGER_TYPES.flatMap((type) =>
    Array.from({ length: count }, (_, index) => ({ type, key: `${prefix}${type.name}:${index}` })),
  );
}

/** Says what is wrong with a ledger. Returns undefined if it is whole, or missing altogether. */
export function flawOf(type: DataType, members: Members): string | undefined {
  if (members.size === 0) return undefined;
  const sums: string[] = [];
  let total = 0;
  for (const [member, value] of members) {
    if (member.startsWith('sum')) {
      sums.push(type === SET ? member.slice('sum:'.length) : value);
    } else if (type !== SET && value !== member) {
      return `the member ${member} has ${value}, expected its own number`;
    } else {
      total += Number(member);
    }
  }
  if (sums.length === 1 && Number(sums[0]) === total) return undefined;
  return `the numbers add up to ${total}, but the sum is ${sums.join(' and ') || 'missing'}: ${textOf(members)}`;
}

/** Equal collections have equal texts. */
export function textOf(members: Members): string {
  return `{${Array.from(members, ([member, value]) => `${member}=${value}`)
    .toSorted()
    .join(' ')}}`;
}
