/**
 * A client that writes some keys of its own, and lists them page by page, each page at any node, while it
 * writes others. Nobody else writes them, so it knows which ones were there all the time. Runs in worlds
 * without other clients.
 */
import { isShiplogError } from '../../../lib/base/errors.ts';
import type { Position } from '../../../lib/protocol/position.ts';
import type { SeededRandom } from '../../support/seeded-random.ts';
import { Connection } from './connection.ts';
import type { World } from './world.ts';
import { executeSingle } from '../../support/execute.ts';

const KEYS_MAX = 12;
const PAGE_MAX = 4;

export class ListingClient {
  readonly #world: World;
  readonly #random: SeededRandom;
  readonly #connection: Connection;
  readonly #prefix: string;
  /** Keys that are certainly there; of others nothing is known, or they are certainly gone. */
  #present = new Set<string>();
  #gone = new Set<string>();
  /** The last write in each epoch. A later epoch may lack it, because these writes wait for no replica. */
  readonly #lastWrites = new Map<string, Position>();
  #keyCount = 0;

  constructor(world: World, name: string) {
    this.#world = world;
    this.#random = world.random.fork();
    this.#connection = new Connection(world, `http://${name}`);
    this.#prefix = `of-${name}/`;
  }

  async run(mayGoOn: () => boolean): Promise<void> {
    while (mayGoOn()) {
      if (this.#random.chance(0.7)) await this.#write();
      else await this.#list();
      this.#world.counters.operations += 1;
      await this.#world.sleep(this.#world.plan.thinkMs * this.#random.uniform());
    }
  }

  /** A key whose fate is unknown is never used again: what is on its way may still arrive. */
  async #write(): Promise<void> {
    const { machines, trace } = this.#world;
    const isDelete = this.#present.size >= KEYS_MAX || (this.#present.size > 0 && this.#random.chance(0.4));
    const key = isDelete
      ? this.#random.pick([...this.#present])
      : `${this.#prefix}${this.#random.below(1_000)}-${(this.#keyCount += 1)}`;
    const machine = this.#random.pick(
      machines
        .filter(({ node }) => node?.report.status().state === 'primary')
        .concat(this.#random.pick(machines)),
    );
    this.#present.delete(key);
    const outcome = await this.#connection.call(
      machine,
      (node) =>
        executeSingle(node.writes, isDelete ? { kind: 'delete', key } : { kind: 'put', key, value: 'v' }, {}),
      5_000,
    );
    trace.event(this.#prefix, `${isDelete ? 'delete' : 'put'} ${key} at ${machine.name}: ${outcome.kind}`);
    if (
      outcome.kind !== 'answered' ||
      outcome.value.outcome !== 'written' ||
      outcome.value.position === null
    ) {
      return;
    }
    const { position } = outcome.value;
    this.#lastWrites.set(`${position.epochNumber}.${position.epochTag}`, position);
    (isDelete ? this.#gone : this.#present).add(key);
  }

  async #list(): Promise<void> {
    const world = this.#world;
    const [present, gone] = [new Set(this.#present), new Set(this.#gone)];
    const isReverse = this.#random.chance(0.3);
    const limit = 1 + this.#random.below(PAGE_MAX);
    const shown: string[] = [];
    for (let isLast = false; !isLast;) {
      const machine = this.#random.pick(world.machines);
      const lastWrites = [...this.#lastWrites.values()];
      const outcome = await this.#connection.call(
        machine,
        async (node) => {
          for (const last of lastWrites) await node.reads.waitFor(last, 1_000);
          return await node.reads.listKeys({
            prefix: this.#prefix,
            limit,
            isReverse,
            detail: 'key',
            ...(shown.length > 0 && { after: shown.at(-1)! }),
          });
        },
        5_000,
      );
      // Some of what it knows is not in the surviving history.
      if (outcome.kind === 'refused' && isShiplogError(outcome.error, 'position-lost')) return this.#forget();
      if (outcome.kind !== 'answered') return;
      shown.push(...outcome.value.entries.map(({ key }) => key));
      if (!isInOrder(shown, isReverse)) {
        return world.violate('listed-twice', `${this.#prefix}: ${shown.join(', ')}`);
      }
      isLast = outcome.value.isLast;
      if (this.#random.chance(0.5)) await this.#write();
      for (const key of present) if (!this.#present.has(key)) present.delete(key);
    }
    world.trace.event(this.#prefix, `listed ${shown.length}`);
    world.counters.judgedReads += 1;
    const missing = [...present].filter((key) => !shown.includes(key));
    if (missing.length > 0) {
      world.violate(
        'not-listed',
        `${missing.join(', ')} were there all the time; ` +
          `pages of ${limit} showed ${shown.join(', ') || 'nothing'}`,
      );
    }
    const ghosts = shown.filter((key) => gone.has(key));
    if (ghosts.length > 0) world.violate('listed-after-delete', `${ghosts.join(', ')} were deleted before`);
  }

  #forget(): void {
    this.#present = new Set();
    this.#gone = new Set();
    this.#lastWrites.clear();
  }
}

/** Each key behind the one before it: none comes twice. */
function isInOrder(keys: readonly string[], isReverse: boolean): boolean {
  const upwards = isReverse ? keys.toReversed() : keys;
  return upwards.every(
    (key, index) => index === 0 || Buffer.compare(Buffer.from(upwards[index - 1]!), Buffer.from(key)) < 0,
  );
}
