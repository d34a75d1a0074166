/**
 * Two gateways that use a cache under an `async` bound. Each entry gets one command at a time, so its value is known.
 * A read has to give that value. Only a fault may lose an entry that a fill has created, and that nobody has seen yet.
 */
import type { EvictionBound } from '../../../../lib/protocol/eviction-bound.ts';
import type { Reply } from '../../../../lib/redis/evaluator/resp/reply.ts';
import type { SeededRandom } from '../../../support/seeded-random.ts';
import type { World } from '../world.ts';
import { CommandRunner } from './command-runner.ts';

/** The bound is far away, so nothing is evicted. */
export const FILLED_BOUND: EvictionBound = {
  prefix: 'filled/',
  boundBytes: 1 << 30,
  evictsAll: false,
  isAsync: true,
};

interface Entry {
  readonly key: string;
  /** The value of the last acknowledged write. It is null after a delete. */
  value: string | null;
  /** This is true while the value may have come with a fill that is not durable yet. */
  mayBeFill?: boolean;
}

const ENTRIES_AT_ONCE = 2;
const TTL_S = '100000';
const THINK_MS_MAX = 1_000;
/** Without faults, a fill that nobody reads is on every node after this time. */
const SYNCED_AFTER_MS = 200;
/** A batch that was given up may still land. */
const LANDING_MS = 2_000;
const COMMANDS = ['set', 'set', 'set-if-absent', 'del', 'getdel', 'get', 'get', 'get'] as const;

export function isFilled(key: string): boolean {
  return key.startsWith(FILLED_BOUND.prefix);
}

export class Fillers {
  readonly #world: World;
  readonly #random: SeededRandom;
  /** The other judges tell writes apart by their values, so these numbers lie above the ids of all records. */
  #lastNumber = 5_000_000;

  constructor(world: World) {
    this.#world = world;
    this.#random = world.countRandom.fork();
  }

  async run(mayGoOn: () => boolean): Promise<void> {
    using one = new CommandRunner(this.#world, 'c1', FILLED_BOUND.prefix);
    using other = new CommandRunner(this.#world, 'c2', FILLED_BOUND.prefix);
    await Promise.all(Array.from({ length: ENTRIES_AT_ONCE }, () => this.#useEntries([one, other], mayGoOn)));
    await this.#world.sleep(LANDING_MS);
  }

  async #useEntries(gateways: readonly CommandRunner[], mayGoOn: () => boolean): Promise<void> {
    const random = this.#random;
    for (let entry: Entry | undefined; mayGoOn();) {
      entry ??= { key: this.#newNumber(), value: null };
      // A write without an answer may land at any time, so its entry is not used again.
      if (!(await this.#use(entry, random.pick(gateways), random.pick(COMMANDS)))) entry = undefined;
      if (entry?.mayBeFill === true && random.chance(0.2)) await this.#expectSynced(entry);
      await this.#world.sleep(entry !== undefined && random.chance(0.7) ? 0 : random.below(THINK_MS_MAX));
    }
  }

  /** Returns false if the command has failed. */
  async #use(entry: Entry, gateway: CommandRunner, command: (typeof COMMANDS)[number]): Promise<boolean> {
    const { plan, trace } = this.#world;
    const value = this.#newNumber();
    const set = ['set', entry.key, value, 'ex', TTL_S];
    const argv =
      command === 'set' ? set : command === 'set-if-absent' ? [...set, 'nx'] : [command, entry.key];
    const mayMiss = entry.value === null || (entry.mayBeFill === true && plan.fills !== 'never-lost');
    const [reply] = (await gateway.execute([argv])) ?? [];
    trace.event('fills', `gateway ${gateway.name}: ${argv.join(' ')} gives ${JSON.stringify(reply)}`);
    if (reply === undefined) return false;

    const isFound = isFoundBy(command, reply);
    const isOtherValue = typeof reply === 'string' && reply !== entry.value;
    if (isOtherValue || (isFound === true && entry.value === null)) {
      this.#violate('replaced-value', entry, argv, reply);
    }
    if (isFound === false && !mayMiss) this.#violate('lost-entry', entry, argv, reply);

    if (command === 'del' || command === 'getdel') Object.assign(entry, { value: null, mayBeFill: false });
    else if (isFound === true) entry.mayBeFill = false;
    else if (command !== 'get') {
      Object.assign(entry, { value, mayBeFill: entry.value === null || entry.mayBeFill === true });
    }
    return true;
  }

  /** Looks into the nodes' tables, because a read would make the primary sync the fill. */
  async #expectSynced({ key, value }: Entry): Promise<void> {
    const world = this.#world;
    if (world.plan.fills !== 'never-lost') return;
    await world.sleep(SYNCED_AFTER_MS);
    if (world.machines.some(({ node }) => node?.reads.read(FILLED_BOUND.prefix + key)?.value !== value)) {
      world.violate('lost-entry', `the fill of ${key} is not on all nodes after ${SYNCED_AFTER_MS} ms`);
    }
  }

  #violate(code: string, entry: Entry, argv: readonly string[], reply: Reply): void {
    // A forced promotion may lose any write.
    if (this.#world.hasForced) return;
    this.#world.violate(
      code,
      `${argv.join(' ')} gives ${JSON.stringify(reply)}, and the value is ${entry.value}`,
    );
  }

  #newNumber(): string {
    this.#lastNumber += 1;
    return String(this.#lastNumber);
  }
}

/** Returns whether a command has found its key. The reply of a plain SET does not tell. */
function isFoundBy(command: (typeof COMMANDS)[number], reply: Reply): boolean | undefined {
  if (command === 'set') return undefined;
  if (command === 'del') return reply === 1;
  return command === 'set-if-absent' ? reply === null : reply !== null;
}
