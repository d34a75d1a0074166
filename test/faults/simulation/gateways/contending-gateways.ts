/**
 * Gateways that count on two shared keys, through the product's `TransactionQueue` with its key reservations
 * and its way to the primary. No reply may be behind one that was given before its command began, and no two
 * increments may give the same count.
 */
import type { SeededRandom } from '../../../support/seeded-random.ts';
import type { World } from '../world.ts';
import { CommandRunner } from './command-runner.ts';

/** A command's name, its key, and its further arguments. */
type Command = readonly [string, string, ...string[]];

const SHARED_PREFIX = 'shared/';
const THINK_MS_MAX = 1_500;
/** A batch that was given up may still wait for its key reservation this long, and then land. */
const LANDING_MS = 2_000;

/** The other judges tell writes apart by their values, so all counts lie above the ids of their records. */
const STEP = '1000000';

/** Unlike INCR, this command reads before it writes. */
const add = (key: string): Command => ['incrbyfloat', key, STEP];

/** GETEX could write, so it goes the way of a write. Without options it then writes nothing. */
const TRANSACTIONS: readonly (readonly Command[])[] = [
  [add('one')],
  [add('one'), add('other')],
  [add('other'), add('one')],
  [['getex', 'one']],
];

export function isShared(key: string): boolean {
  return key.startsWith(SHARED_PREFIX);
}

export class ContendingGateways {
  readonly #world: World;
  readonly #count: number;
  readonly #random: SeededRandom;
  /** The highest count that a reply has given for each key. */
  readonly #floors = new Map<string, number>();
  /** The key and the count of each increment that was answered. */
  readonly #increments = new Set<string>();

  constructor(world: World, count: number) {
    this.#world = world;
    this.#count = count;
    this.#random = world.countRandom.fork();
  }

  async run(mayGoOn: () => boolean): Promise<void> {
    const names = Array.from({ length: this.#count }, (_, index) => `c${index + 1}`);
    await Promise.all(names.map((name) => this.#runGateway(name, mayGoOn)));
    await this.#world.sleep(LANDING_MS);
  }

  async #runGateway(name: string, mayGoOn: () => boolean): Promise<void> {
    const world = this.#world;
    using gateway = new CommandRunner(world, name, SHARED_PREFIX);
    while (mayGoOn()) {
      const commands = this.#random.pick(TRANSACTIONS);
      const floors = commands.map(([, key]) => this.#floors.get(key) ?? 0);
      const replies = await gateway.execute(commands);
      for (const [index, reply] of (replies ?? []).entries()) {
        this.#judge(name, commands[index]!, Number(reply), floors[index]!);
      }
      // Gateways meet on a key only if they often begin at the same moment.
      await world.sleep(
        this.#random.chance(0.6) ? 0 : THINK_MS_MAX - (world.clock.monotonicMs() % THINK_MS_MAX),
      );
    }
  }

  #judge(name: string, [command, key]: Command, count: number, floor: number): void {
    const world = this.#world;
    const said = `gateway ${name}: ${command} ${key} gives ${count}`;
    world.trace.event('turns', said);
    this.#floors.set(key, Math.max(this.#floors.get(key) ?? 0, count));
    // A forced promotion may lose counts.
    if (world.hasForced) return;
    if (!(count >= floor)) world.violate('stale-count', `${said}, after ${floor} was known`);
    if (command === 'getex') return;
    if (this.#increments.has(`${key} ${count}`)) {
      world.violate('wrong-count', `${said}, as an earlier one did`);
    }
    this.#increments.add(`${key} ${count}`);
  }
}
