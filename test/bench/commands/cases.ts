/** The data and the commands of `npm run bench:commands`. */
import { DATA_COMMANDS } from '../../../lib/redis/evaluator/commands/data-commands.ts';
import type { Argv } from '../../../lib/redis/evaluator/resp/argv.ts';

/** Describes one call of a transaction. */
export interface Call {
  readonly index: number;
  /** The number of members of each collection, and a tenth of the bytes of `text`. */
  readonly size: number;
  /** The number of a member. These numbers are spread evenly, and none comes twice. */
  readonly place: number;
  readonly member: string;
}

export interface Case {
  /** The title begins with the name of the command. */
  readonly title: string;
  /** Returns commands that are divided by semicolons, with words that are divided by spaces. */
  readonly commands: (call: Call) => string;
  /** A command that goes through a large part of a collection is called this many times less often. */
  readonly rarity: number;
}

type Commands = Readonly<Record<string, string | Case['commands']>>;

const SHA1 = '0'.repeat(40);

/** A text stands for the arguments of the command in the title. */
const SHORT_COMMANDS: Commands = {
  get: 'number',
  mget: 'number absent',
  strlen: 'text',
  set: 'number 1',
  setex: 'number 100 1',
  psetex: 'number 100000 1',
  getset: 'number 1',
  setnx: 'number 1',
  mset: 'number 1 other 2',
  msetnx: 'number 1 other 2',
  getex: 'number ex 100',
  getdel: 'number',
  append: 'text 0123456789',
  'append, strlen': () => 'append text 0123456789;strlen text',
  getrange: ({ place }) => `getrange text ${place} ${place + 9}`,
  setrange: ({ place }) => `setrange text ${place} 0123456789`,
  incr: 'number',
  decr: 'number',
  incrby: 'number 2',
  decrby: 'number 2',
  incrbyfloat: 'number 0.5',
  bitfield: ({ place }) => `bitfield text incrby u8 #${place} 1`,
  setbit: ({ place }) => `setbit text ${place} 1`,
  getbit: ({ place }) => `getbit text ${place}`,
  bitcount: ({ place }) => `bitcount text ${place} ${place + 9}`,
  bitpos: ({ place }) => `bitpos text 1 ${place}`,
  bitfield_ro: ({ place }) => `bitfield_ro text get u8 #${place}`,
  pfadd: ({ index }) => `pfadd visitors new:${index}`,
  'pfadd, to a new key': ({ index }) => `pfadd other new:${index}`,
  pfcount: 'visitors',

  hset: ({ index }) => `hset hash new:${index} 1`,
  hmset: ({ member }) => `hmset hash ${member} 1`,
  hsetnx: ({ member }) => `hsetnx hash ${member} 1`,
  hincrby: ({ member }) => `hincrby hash ${member} 1`,
  hincrbyfloat: ({ member }) => `hincrbyfloat hash ${member} 0.5`,
  hdel: ({ member }) => `hdel hash ${member}`,
  hget: ({ member }) => `hget hash ${member}`,
  hmget: ({ member }) => `hmget hash ${member} absent`,
  hexists: ({ member }) => `hexists hash ${member}`,
  hstrlen: ({ member }) => `hstrlen hash ${member}`,
  hlen: 'hash',

  sadd: ({ index }) => `sadd set new:${index}`,
  srem: ({ member }) => `srem set ${member}`,
  spop: 'set',
  'spop, from a new set': ({ index }) => `sadd other a:${index} b:${index} c:${index};spop other`,
  smove: ({ member }) => `smove set other ${member}`,
  sismember: ({ member }) => `sismember set ${member}`,
  smismember: ({ member }) => `smismember set ${member} absent`,
  scard: 'set',
  srandmember: 'set',
  sinter: 'set few',
  sintercard: '2 set few',
  sinterstore: 'other set few',
  sdiff: 'few set',
  sdiffstore: 'other few set',

  zadd: ({ index, place }) => `zadd zset ${place} new:${index}`,
  'zadd, zrange at both ends': ({ index, place }) =>
    `zadd zset ${place} new:${index};zrange zset 0 0;zrange zset -1 -1`,
  zincrby: ({ member }) => `zincrby zset 10 ${member}`,
  zrem: ({ member }) => `zrem zset ${member}`,
  zremrangebyscore: ({ place }) => `zremrangebyscore zset ${place} ${place}`,
  zremrangebyrank: 'zset 100 100',
  zscore: ({ member }) => `zscore zset ${member}`,
  zmscore: ({ member }) => `zmscore zset ${member} absent`,
  zcard: 'zset',
  zcount: ({ place }) => `zcount zset ${place} +inf`,
  zrank: ({ member }) => `zrank zset ${member}`,
  zrevrank: ({ member }) => `zrevrank zset ${member}`,
  zrange: ({ place }) => `zrange zset ${place} ${place + 9}`,
  zrevrange: 'zset 0 9',
  zrangebyscore: ({ place }) => `zrangebyscore zset ${place} +inf limit 0 10`,
  zrevrangebyscore: ({ place }) => `zrevrangebyscore zset ${place} -inf limit 0 10`,
  zpopmin: 'zset',
  zpopmax: 'zset',
  bzpopmin: 'zset 0',
  bzpopmax: 'zset 0',

  lpush: 'list job',
  rpush: 'list job',
  'rpush, 20 at once': () => `rpush list${' job'.repeat(20)}`,
  'rpush, lpop of a new list': () => `rpush other${' job'.repeat(20)};lpop other`,
  lpushx: 'list job',
  rpushx: 'list job',
  llen: 'list',
  lindex: ({ place }) => `lindex list ${place}`,
  lrange: ({ place }) => `lrange list ${place} ${place + 9}`,
  lset: ({ place }) => `lset list ${place} job`,
  ltrim: 'list 1 -1',
  'lrem, at an end': ({ index }) => `lrem list 1 ${memberAt(index)}`,
  'linsert, near an end': () => `linsert list after ${memberAt(200)} job`,
  lpop: 'list',
  rpop: 'list',
  blpop: 'list 0',
  brpop: 'list 0',
  lmove: 'list other left right',
  rpoplpush: 'list list',
  blmove: 'list other left right 0',
  brpoplpush: 'list other 0',

  xadd: 'stream * event added',
  'xadd, with MAXLEN': ({ size }) => `xadd stream maxlen ${size} * event added`,
  'xadd, with MAXLEN ~': ({ size }) => `xadd stream maxlen ~ ${size} * event added`,
  xtrim: ({ index }) => `xtrim stream minid ${index + 2}`,
  xdel: ({ place }) => `xdel stream ${place + 1}-0`,
  xlen: 'stream',
  xrange: ({ place }) => `xrange stream ${place} + count 10`,
  xrevrange: 'stream + - count 10',
  xsetid: 'stream 999999999-0',
  xgroup: ({ index }) => `xgroup createconsumer jobs workers new:${index}`,
  xinfo: 'groups jobs',
  xreadgroup: 'group workers ann count 1 streams jobs >',
  xack: ({ place }) => `xack jobs workers ${place}`,
  xpending: ({ place }) => `xpending jobs workers ${place} + 10`,
  xclaim: ({ place }) => `xclaim jobs workers bob 0 ${place}`,
  xautoclaim: ({ place }) => `xautoclaim jobs workers bob 0 ${place} count 1`,
  lmpop: '1 list left',
  blmpop: '1 1 list right',
  zmpop: '1 zset min',
  bzmpop: '1 1 zset max',
  zinter: '2 zset few',
  zinterstore: 'other 2 zset few',
  zintercard: '2 zset few',
  zrangestore: 'other zset 0 9',
  zrandmember: 'zset',
  hrandfield: 'hash',
  touch: 'number absent',
  xread: ({ place }) => `xread count 10 streams stream ${place}`,

  del: () => 'del hash;hset hash field 1',
  unlink: 'zset',
  exists: 'hash',
  type: 'hash',
  memory: 'usage hash',
  expire: 'hash 100',
  pexpire: 'hash 100000',
  expireat: 'hash 4000000000',
  pexpireat: 'hash 4000000000000',
  persist: 'hash',
  ttl: 'hash',
  pttl: 'hash',
  expiretime: 'hash',
  pexpiretime: 'hash',
  scan: '0 match absent',
  keys: 'absent',
  publish: 'channel message',
  spublish: 'channel message',
  ping: 'text',
  echo: 'text',
  time: () => 'time',
  select: '0',
  unwatch: () => 'unwatch',
  eval: "return(redis.call('lpop',KEYS[1])) 1 list",
  eval_ro: "return(redis.call('zrange',KEYS[1],0,0)) 1 zset",
  evalsha: `${SHA1} 0`,
  evalsha_ro: `${SHA1} 0`,
};

/** Each call goes through about a thousand members, or all registers of a HyperLogLog. */
const LONG_COMMANDS: Commands = {
  hscan: 'hash 0 count 1000',
  sscan: 'set 0 count 1000',
  zscan: 'zset 0 count 1000',
  pfmerge: 'other visitors',
};

const WHOLE_COMMANDS: Commands = {
  hgetall: 'hash',
  hkeys: 'hash',
  hvals: 'hash',
  smembers: 'set',
  sunion: 'set few',
  sunionstore: 'other set few',
  zunion: '2 zset few',
  zunionstore: 'other 2 zset few',
  zdiff: '2 zset few',
  zdiffstore: 'other 2 zset few',
  zrangebylex: 'zset [member:1 (member:11',
  zrevrangebylex: 'zset (member:11 [member:1',
  zlexcount: 'zset - +',
  zremrangebylex: 'zset [a [b',
  bitop: 'xor other text number',
  lpos: 'list absent',
  linsert: ({ size }) => `linsert list before ${memberAt(size - 1)} job`,
  'lrem, a tenth of the list': ({ index }) => `lrem digits 0 ${index}`,
  copy: 'hash other replace',
  rename: () => 'rename hash other;rename other hash',
  renamenx: () => 'renamenx list other;renamenx other list',
};

export const CASES: readonly Case[] = [
  ...casesOf(SHORT_COMMANDS, 1),
  ...casesOf(LONG_COMMANDS, 50),
  ...casesOf(WHOLE_COMMANDS, 500),
];

/** The commands that create each key. */
export type Filling = Readonly<Record<string, readonly Argv[]>>;

export function fillingOf(size: number): Filling {
  const places = Array.from({ length: size }, (_, place) => place);
  const members = places.map(memberAt);
  const entriesOf = (key: string): Argv[] =>
    members.map((member, place) => ['xadd', key, `${place + 1}-0`, 'job', member]);
  return {
    number: [['set', 'number', '1']],
    text: [['set', 'text', '0123456789'.repeat(size)]],
    visitors: [['pfadd', 'visitors', ...members]],
    hash: [['hset', 'hash', ...members.flatMap((member) => [member, '1'])]],
    set: [['sadd', 'set', ...members]],
    few: [['sadd', 'few', ...members.slice(0, 3)]],
    zset: [['zadd', 'zset', ...members.flatMap((member, place) => [String(place), member])]],
    list: [['rpush', 'list', ...members]],
    digits: [['rpush', 'digits', ...places.map((place) => String(place % 10))]],
    stream: entriesOf('stream'),
    jobs: [
      ...entriesOf('jobs'),
      ['xgroup', 'create', 'jobs', 'workers', '0'],
      ['xreadgroup', 'group', 'workers', 'ann', 'count', String(size / 2), 'streams', 'jobs', '>'],
    ],
  };
}

export function transactionOf({ commands, rarity }: Case, count: number, size: number): Argv[] {
  return Array.from({ length: count / rarity }, (_, index) => {
    // This prime shares no factor with a size.
    const place = (index * 7_919) % size;
    return commands({ index, size, place, member: memberAt(place) });
  }).flatMap((text) => text.split(';').map((command) => command.split(' ')));
}

export function commandNameOf({ title }: Case): string {
  return title.split(',')[0]!;
}

export function missingCommands(): string[] {
  return [...new Set(DATA_COMMANDS.keys()).difference(new Set(CASES.map(commandNameOf)))];
}

function memberAt(place: number): string {
  return `member:${place}:`.padEnd(40, '.');
}

function casesOf(commands: Commands, rarity: number): Case[] {
  return Object.entries(commands).map(([title, each]) => ({
    title,
    commands: typeof each === 'string' ? () => `${title} ${each}` : each,
    rarity,
  }));
}
