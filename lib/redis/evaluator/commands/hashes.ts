import { type Arguments, type DataCommands, WRITE, parseInteger, wrongArity } from './command.ts';
import { checkedSum, formatDecimal, parseDecimal } from './counters.ts';
import { type Bytes, OK, type Reply } from '../resp/reply.ts';
import type { View } from '../view/view.ts';
import { drawingWithContents } from './draws.ts';
import { reading, removing, scanning } from './members.ts';

export const HASH_COMMANDS: DataCommands = {
  hset: { arity: -4, flags: WRITE, run: setFields },
  hmset: { arity: -4, flags: WRITE, run: setFields },
  hsetnx: { arity: 4, flags: WRITE, run: setFieldIfNew },
  hincrby: { arity: 4, flags: WRITE, run: addInteger },
  hincrbyfloat: { arity: 4, flags: WRITE, run: addDecimal },
  hdel: removing('hash'),
  hget: reading('hash', 3, (fields, [name]) => fields.get(name) ?? null),
  hmget: reading('hash', -3, (fields, names) => names.map((name) => fields.get(name) ?? null)),
  hgetall: reading('hash', 2, (fields) => ({ map: fields.entries() })),
  hexists: reading('hash', 3, (fields, [name]) => Number(fields.has(name))),
  hlen: reading('hash', 2, (fields) => fields.size),
  hkeys: reading('hash', 2, (fields) => fields.keys()),
  hvals: reading('hash', 2, (fields) => fields.entries().map(([, value]) => value)),
  hstrlen: reading('hash', 3, (fields, [name]) => fields.get(name)?.length ?? 0),
  hrandfield: drawingWithContents('hash', 'WITHVALUES'),
  hscan: scanning('hash'),
};

/** HSET key field value [field value ...] */
function setFields(view: View, [key, ...pairs]: Arguments, name: string): Reply {
  if (pairs.length % 2 !== 0) throw wrongArity(name);
  const fields = view.members(key, 'hash');
  const countBefore = fields.size;
  for (let index = 0; index < pairs.length; index += 2) fields.set(pairs[index]!, pairs[index + 1]!);
  view.saveMembers(key, fields);
  return name === 'hmset' ? OK : fields.size - countBefore;
}

function setFieldIfNew(view: View, [key, field, value]: Arguments): Reply {
  if (view.members(key, 'hash').has(field)) return 0;
  setField(view, key, field, value);
  return 1;
}

function addInteger(view: View, [key, field, amountText]: Arguments): Reply {
  const amount = parseInteger(amountText);
  const before = view.members(key, 'hash').get(field) ?? '0';
  const sum = checkedSum(parseInteger(before, 'ERR hash value is not an integer'), amount);
  setField(view, key, field, String(sum));
  return sum;
}

function addDecimal(view: View, [key, field, amountText]: Arguments): Reply {
  const amount = parseDecimal(amountText);
  const before = view.members(key, 'hash').get(field) ?? '0';
  const sum = formatDecimal(parseDecimal(before, 'ERR hash value is not a float') + amount);
  setField(view, key, field, sum);
  return sum;
}

function setField(view: View, key: Bytes, field: Bytes, value: Bytes): void {
  view.saveMembers(key, view.members(key, 'hash').set(field, value));
}
