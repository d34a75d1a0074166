/** Draws the commands of a round, and wraps commands in scripts. */
import { COMMANDS } from '../../../lib/redis/gateway/session/command-table.ts';
import { type CommandFlag, NO_KEYS } from '../../../lib/redis/evaluator/commands/command.ts';
import { COMMANDS_BY_KIND, COMMANDS_FOR_ALL_KINDS, GENERATORS } from './commands/catalog.ts';
import { wordsOf } from './commands/parts.ts';
import type { Key, Kind, Scene } from './scene.ts';

export interface Call {
  readonly argv: readonly string[];
  /** An EXEC or a script returns the replies of these calls as an array, unless it fails or skips them. */
  readonly inner?: readonly Call[];
  /** A script returns the reply of this call as its own. */
  readonly relayed?: Call;
}

/** Says whether a command may stand in a certain place. */
export type Filter = (name: string) => boolean;

const hasFlag = (name: string, flag: CommandFlag): boolean => COMMANDS.get(name)!.flags.includes(flag);
export const fitsMulti: Filter = (name) => !hasFlag(name, 'no_multi');
export const fitsScript: Filter = (name) => !hasFlag(name, 'noscript');
const isWrite: Filter = (name) => hasFlag(name, 'write');
export const readsKeys: Filter = (name) =>
  hasFlag(name, 'readonly') && fitsScript(name) && COMMANDS.get(name)!.keys !== NO_KEYS;

/** Valkey's WATCH does not notice a change of a stream's groups or of its last id. */
export const isSeenByWatch: Filter = (name) => !/^x(group|readgroup|ack|(auto)?claim|setid)$/.test(name);

/** Each round has these commands, so that its keys exist, change and are read. */
const STAPLES: Readonly<Record<Kind, readonly string[]>> = {
  text: ['set', 'setex', 'append', 'get'],
  counter: ['set', 'setex', 'incrby', 'get'],
  hash: ['hset', 'hset', 'hincrby', 'hgetall'],
  set: ['sadd', 'sadd', 'srem', 'smembers'],
  zset: ['zadd', 'zincrby', 'zrem', 'zrange'],
  list: ['lpush', 'rpush', 'rpop', 'lrange'],
  stream: ['xadd', 'xadd', 'xdel', 'xrange'],
  group: ['xadd', 'xreadgroup', 'xreadgroup', 'xack', 'xgroup', 'xinfo'],
};

/** These commands build on a key's value, so their results show whether a gateway has used an old one. */
const UPDATES: Readonly<Record<Kind, readonly string[]>> = {
  text: ['append'],
  counter: ['incrby', 'getset'],
  hash: ['hset', 'hincrby'],
  set: ['sadd'],
  zset: ['zincrby', 'zadd'],
  list: ['lpush', 'rpush'],
  stream: ['xadd'],
  group: ['xadd', 'xreadgroup'],
};

/** A round uses only a few of the commands, because most faults need the same ones to meet again and again. */
export class Repertoire {
  readonly #scene: Scene;
  readonly #allNames: readonly string[];
  readonly #namesByKey: ReadonlyMap<Key, readonly string[]>;

  constructor(scene: Scene) {
    const { random, keys } = scene;
    const sample = (group: object, count: number): string[] =>
      Array.from({ length: count }, () => random.pick(Object.keys(group)));
    const namesFor = ({ kind }: Key): string[] => [
      ...STAPLES[kind],
      ...STAPLES[kind],
      'del',
      ...sample(COMMANDS_BY_KIND[kind], 5),
      ...sample(COMMANDS_FOR_ALL_KINDS, 4),
    ];
    const groups = [...scene.kinds.map((kind) => COMMANDS_BY_KIND[kind]), COMMANDS_FOR_ALL_KINDS];
    this.#scene = scene;
    this.#allNames = [...new Set(groups.flatMap((group) => Object.keys(group)))];
    this.#namesByKey = new Map(keys.map((key) => [key, namesFor(key)]));
  }

  draw(filter: Filter = () => true, subject = this.#scene.random.pick(this.#scene.keys)): Call {
    const scene = this.#scene;
    const names = scene.makesMistake() ? this.#allNames : this.#namesByKey.get(subject)!;
    return this.drawNamed(scene.random.pick(names.filter(filter)), subject);
  }

  /** Returns a write that is allowed in scripts and in MULTI, and that probably changes this key. */
  drawWrite(subject: Key): Call {
    const { random } = this.#scene;
    if (random.chance(0.7)) return this.drawNamed(random.pick(UPDATES[subject.kind]), subject);
    return this.draw((name) => isWrite(name) && fitsScript(name), subject);
  }

  drawNamed(name: string, subject: Key): Call {
    const scene = this.#scene;
    const generator = COMMANDS_BY_KIND[subject.kind][name] ?? GENERATORS[name]!;
    const spelling = scene.random.chance(0.2) ? name.toUpperCase() : name;
    return { argv: [spelling, ...wordsOf(generator, scene, subject)] };
  }
}

export function callOf(...argv: readonly string[]): Call {
  return { argv };
}

export function nameOf({ argv }: Call): string {
  return argv[0]!.toLowerCase();
}

/** Returns reads that show all of a key, whichever type it has by now. */
export function readsOf({ name }: Key): Call[] {
  const reads = ['get', 'hgetall', 'smembers', 'pttl'].map((command) => callOf(command, name));
  return [
    ...reads,
    callOf('zrange', name, '0', '-1', 'WITHSCORES'),
    callOf('lrange', name, '0', '-1'),
    callOf('xrange', name, '-', '+'),
    callOf('xinfo', 'stream', name, 'FULL', 'COUNT', '0'),
  ];
}

export interface ScriptOptions {
  /** `call` ends the script at the first error, and `pcall` goes on. */
  readonly caller: 'call' | 'pcall';
  readonly keys: readonly string[];
  /** The script runs its calls only if this Lua expression is true. */
  readonly condition?: string;
}

/** Returns a script that runs the calls, and lists their replies. The script gets the calls in ARGV. */
export function scriptOf(inner: readonly Call[], { caller, keys, condition }: ScriptOptions): Call {
  let wordCount = 0;
  const expressions = inner.map(({ argv }) => {
    wordCount += argv.length;
    return `redis.${caller}(unpack(ARGV, ${wordCount - argv.length + 1}, ${wordCount}))`;
  });
  const body = `return {${expressions.join(', ')}}`;
  const source = condition === undefined ? body : `if ${condition} then ${body} end return 'skipped'`;
  return {
    argv: ['eval', source, String(keys.length), ...keys, ...inner.flatMap(({ argv }) => argv)],
    inner,
  };
}
