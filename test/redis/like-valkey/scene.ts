import { SeededRandom } from '../../support/seeded-random.ts';

/** A key of the kind `group` is a stream with consumer groups. */
export const QUEUE_KINDS = ['list', 'stream', 'group'] as const;
/** The queues come first, so that the variants which allow them get the seeds that feature them. */
export const KINDS = [...QUEUE_KINDS, 'text', 'counter', 'hash', 'set', 'zset'] as const;
export type Kind = (typeof KINDS)[number];

/** A key mostly gets the commands of its kind. */
export interface Key {
  readonly name: string;
  readonly kind: Kind;
}

const ODD_NAMES = ['\xc3\xa4/ ?%\0\n', '\xff\xfe', 'long'.repeat(300), '~shiplog-long/x'];
const LIFETIME_SECONDS_MIN = 100_000;
const LIFETIME_STEP_SECONDS = 1_000;
/** This is a prime, so any stride visits each lifetime before it repeats one. */
const LIFETIME_COUNT = 10_007;

/** Holds what the commands of one round share: the source of chance, a few keys, and the rate of mistakes. */
export class Scene {
  readonly random: SeededRandom;
  /** The round sends no command of any other kind. */
  readonly kinds: readonly Kind[];
  readonly keys: readonly Key[];
  /** Only INCRBYFLOAT writes this key, because the gateway rounds large numbers differently. */
  readonly floatKey: string;
  /** Only PFADD and PFMERGE write these keys. */
  readonly hyperLogLogKeys: readonly string[];
  /** All members of this sorted set have one score, because Valkey defines a range of names only then. */
  readonly namesKey: string;
  readonly countedStreamKey: string;
  readonly #mistakeRate: number;
  #lifetimeCount = 0;
  #streamMs = 1_000;

  /** @param firstKind the kind of the first key, unless chance is to choose it. */
  constructor(seed: number, kinds: readonly Kind[], firstKind: Kind | undefined) {
    const random = new SeededRandom(seed);
    const kindOfA = firstKind ?? random.pick(kinds);
    const hasOneKind = random.chance(0.4);
    // The seed is a part of each name, because a near cache stops leasing a key that has often been written.
    const nameOf = (letter: string): string => {
      if (random.chance(0.85)) return `${letter}:${seed}`;
      return letter === 'a' && random.chance(0.4) ? '' : `${random.pick(ODD_NAMES)}${letter}:${seed}`;
    };
    this.random = random;
    this.kinds = kinds;
    this.keys = (random.chance(0.7) ? ['a', 'b'] : ['a', 'b', 'c']).map((letter) => ({
      name: nameOf(letter),
      kind: letter === 'a' || hasOneKind ? kindOfA : random.pick(kinds),
    }));
    this.floatKey = `float:${seed}`;
    this.namesKey = `names:${seed}`;
    this.countedStreamKey = `counted:${seed}`;
    this.hyperLogLogKeys = [`hll1:${seed}`, `hll2:${seed}`];
    this.#mistakeRate = random.pick([0, 0.03, 0.25]);
  }

  /** Returns true if the next choice should be a wrong or an extreme one. */
  makesMistake(): boolean {
    return this.random.chance(this.#mistakeRate);
  }

  /** Returns the first part of a stream's next id. It often repeats, and is above those of the fillers. */
  nextStreamMs(): number {
    this.#streamMs += this.random.below(2);
    return this.#streamMs;
  }

  /** No lifetime ends during a test. No two are close, because the clock would then decide about GT and LT. */
  nextLifetimeSeconds(): number {
    this.#lifetimeCount += 1;
    return LIFETIME_SECONDS_MIN + LIFETIME_STEP_SECONDS * ((this.#lifetimeCount * 6_151) % LIFETIME_COUNT);
  }
}
