/** Generates a round in which clients block, and others write their keys. A seed fixes all of it. */
import { SeededRandom } from '../../../support/seeded-random.ts';
import { GATEWAY_COUNT } from '../steps.ts';

export type Argv = readonly string[];

export interface BlockStep {
  readonly kind: 'block';
  readonly gateway: number;
  readonly version: 2 | 3;
  readonly argv: Argv;
}

export type BlockedStep =
  | BlockStep
  /** The commands go out as one pipeline. */
  | { readonly kind: 'send'; readonly gateway: number; readonly commands: readonly Argv[] }
  /** The share picks one of the clients that are blocked by then. */
  | { readonly kind: 'hang-up'; readonly share: number };

const KEYS = { list: ['l1', 'l2', 'l3'], zset: ['z1', 'z2'], stream: ['x1', 'x2'] } as const;
type KeyType = keyof typeof KEYS;

export const ALL_KEYS: Argv = Object.values(KEYS).flat();

const STEP_COUNT = 30;
/** A gateway does not register its 17th waiter with the same command. */
const BLOCKS_MAX = 16;
const WRONG_TYPE_SHARE = 0.05;
const ENDS = ['left', 'right'];
/** Runs the commands in ARGV, each of which comes behind the number of its arguments. */
const SCRIPT = `local at = 1
while at <= #ARGV do
  redis.pcall(unpack(ARGV, at + 1, at + ARGV[at]))
  at = at + ARGV[at] + 1
end
return 1`;

export function blockedRoundOf(seed: number): BlockedStep[] {
  const generator = new StepGenerator(new SeededRandom(seed));
  return Array.from({ length: STEP_COUNT }, () => generator.next());
}

class StepGenerator {
  readonly #random: SeededRandom;
  /** A round keeps to few types, so that its clients meet. */
  readonly #types: readonly KeyType[];
  readonly #blocks: BlockStep[] = [];
  #serial = 0;

  constructor(random: SeededRandom) {
    this.#random = random;
    this.#types = random.pick<readonly KeyType[]>([
      ['list'],
      ['list'],
      ['list', 'zset'],
      ['zset', 'stream'],
      ['list', 'zset', 'stream'],
    ]);
  }

  next(): BlockedStep {
    const random = this.#random;
    const gateway = random.below(GATEWAY_COUNT);
    if (random.chance(0.06)) return { kind: 'hang-up', share: random.uniform() };
    if (random.chance(0.04)) return { kind: 'send', gateway, commands: [this.#pop('list', '0.01')] };
    if (this.#blocks.length === BLOCKS_MAX || random.chance(0.45)) {
      return { kind: 'send', gateway, commands: this.#commands() };
    }
    this.#blocks.push(this.#block(gateway));
    return this.#blocks.at(-1)!;
  }

  #block(gateway: number): BlockStep {
    const random = this.#random;
    // Each `$` may stand for another id, so the test could not tell whether two such commands share a
    // registration.
    const repeatable = this.#blocks.filter(({ argv }) => !argv.includes('$'));
    if (repeatable.length > 0 && random.chance(0.3)) {
      const earlier = random.pick(repeatable);
      return random.chance(0.5) ? earlier : { ...earlier, gateway };
    }
    const type = random.pick(this.#types);
    const argv = type === 'stream' ? this.#read() : this.#pop(type, random.pick(['0', '600']));
    return { kind: 'block', gateway, version: random.pick([2, 3] as const), argv };
  }

  #pop(type: 'list' | 'zset', timeout: string): Argv {
    const random = this.#random;
    const keys = this.#several(3, () => this.#key(type));
    if (type === 'zset') return [random.pick(['bzpopmin', 'bzpopmax']), ...keys, timeout];
    if (random.chance(0.6)) return [random.pick(['blpop', 'brpop']), ...keys, timeout];
    const pair = [this.#key(type), this.#key(type)];
    return random.chance(0.3)
      ? ['brpoplpush', ...pair, timeout]
      : ['blmove', ...pair, random.pick(ENDS), random.pick(ENDS), timeout];
  }

  /** Each new XREAD has a count of its own, so that only repeated ones have the same arguments. */
  #read(): Argv {
    const keys = [...new Set(this.#several(2, () => this.#key('stream')))];
    const ids = keys.map(() => this.#random.pick(['$', `${this.#serial}-1`, `${this.#serial + 2}-1`]));
    return ['xread', 'count', `${this.#blocks.length + 1}`, 'block', '0', 'streams', ...keys, ...ids];
  }

  #commands(): Argv[] {
    const random = this.#random;
    if (random.chance(0.35)) return [this.#write()];
    const writes = this.#several(3, () => this.#write());
    // A waiter gets an element that a pipeline removes again, but none that a transaction does.
    if (random.chance(0.4)) writes.push(['del', writes[0]![1]!]);
    if (random.chance(0.5)) return writes;
    if (random.chance(0.5)) return [['multi'], ...writes, ['exec']];
    const keys = ALL_KEYS.filter((key) => writes.some((argv) => argv.includes(key)));
    const args = writes.flatMap((argv) => [`${argv.length}`, ...argv]);
    return [['eval', SCRIPT, `${keys.length}`, ...keys, ...args]];
  }

  #write(): Argv {
    const random = this.#random;
    const type = random.pick(this.#types);
    const key = this.#key(type);
    if (random.chance(0.75)) return this.#push(type, key);
    return random.pick<Argv>([
      ['rename', key, this.#key(type)],
      ['rename', key, this.#key(type)],
      ['lmove', this.#key('list'), this.#key('list'), random.pick(ENDS), random.pick(ENDS)],
      ['lpop', this.#key('list')],
      ['del', key],
      ['del', key],
      ['set', key, 'text'],
    ]);
  }

  #push(type: KeyType, key: string): Argv {
    const random = this.#random;
    if (type === 'stream') return ['xadd', key, `${(this.#serial += 1)}-1`, 'field', 'value'];
    const elements = this.#several(3, () => `e${(this.#serial += 1)}`);
    if (type === 'list') return [random.pick(['lpush', 'rpush']), key, ...elements];
    return ['zadd', key, ...elements.flatMap((element) => [`${random.below(8) / 2}`, element])];
  }

  #key(type: KeyType): string {
    return this.#random.pick(this.#random.chance(WRONG_TYPE_SHARE) ? ALL_KEYS : KEYS[type]);
  }

  #several<Item>(countMax: number, make: () => Item): Item[] {
    return Array.from({ length: this.#random.chance(0.5) ? 1 : 1 + this.#random.below(countMax) }, make);
  }
}
