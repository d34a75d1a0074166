/** Gateways with near caches, and a client that writes their keys now and then. They need a world with an arbiter. */
import type { SeededRandom } from '../../../support/seeded-random.ts';
import { Connection } from '../connection.ts';
import { StampedCalls } from '../stamped-calls.ts';
import type { World } from '../world.ts';
import { EXPIRING_KEY, EXPIRING_TTL_MS, LeasedKeys, PAIR } from './leased-keys.ts';
import { SimulatedGateway } from './simulated-gateway.ts';

const TIMEOUT_MS = 2_000;
const THINK_MS_MAX = 1_000;
const RETRY_MS = 50;

export class CachingGateways {
  readonly #world: World;
  readonly #random: SeededRandom;
  readonly #connection: Connection;
  readonly #keys: LeasedKeys;
  readonly #gateways: readonly SimulatedGateway[];
  /** The other judges tell writes apart by their values, so these numbers lie above the ids of all records. */
  #lastNumber = 1_000_000;

  constructor(world: World, count: number) {
    this.#world = world;
    this.#random = world.countRandom.fork();
    this.#connection = new Connection(world, 'http://c3');
    this.#keys = new LeasedKeys(world);
    this.#gateways = Array.from(
      { length: count },
      (_, index) => new SimulatedGateway(world, `c${index + 1}`, this.#keys),
    );
  }

  async run(mayGoOn: () => boolean): Promise<void> {
    const gateways = this.#gateways.map((gateway) => gateway.run(mayGoOn));
    await Promise.all([...gateways, this.#writeOn(mayGoOn), this.#expireOn(mayGoOn)]);
    // The final judges compare tables and logs, so the deletion of the expired key must not be under way.
    await this.#world.sleep(EXPIRING_TTL_MS);
  }

  async #writeOn(mayGoOn: () => boolean): Promise<void> {
    while (mayGoOn()) {
      const isWritten = await this.#write(this.#random.chance(0.7) ? PAIR : [this.#keys.takeNewKey()]);
      // A quick retry reaches a new primary while the leases of the old one may still run.
      await this.#world.sleep(isWritten ? this.#random.below(THINK_MS_MAX) : RETRY_MS);
    }
  }

  /** Writes a key with a deadline, and lets it expire. Once a node in step shows it as missing, so must every copy. */
  async #expireOn(mayGoOn: () => boolean): Promise<void> {
    while (mayGoOn()) {
      await this.#write([EXPIRING_KEY], `${EXPIRING_TTL_MS}ms`);
      await this.#world.sleep(EXPIRING_TTL_MS + this.#random.below(THINK_MS_MAX));
      const floor = this.#keys.floorOf(EXPIRING_KEY);
      const items = await this.#call((calls) => calls.itemsInStep([EXPIRING_KEY]));
      if (items !== undefined && items[0] === undefined) {
        this.#noteKnown([EXPIRING_KEY], Math.floor(floor) + 0.5);
      }
    }
  }

  async #write(keys: readonly string[], ttl?: string): Promise<boolean> {
    this.#lastNumber += 1;
    const number = this.#lastNumber;
    const answer = await this.#call((calls) => calls.setAll(keys, number, ttl));
    if (answer === undefined || answer.stamp !== undefined) return false;
    this.#world.trace.event('lender', `${keys.join(' and ')} = ${number} is acknowledged`);
    this.#noteKnown(keys, number);
    return true;
  }

  #noteKnown(keys: readonly string[], floor: number): void {
    for (const key of keys) this.#keys.raiseFloor(key, floor);
    for (const gateway of this.#gateways) gateway.checkCopies();
  }

  async #call<Value>(work: (calls: StampedCalls) => Promise<Value>): Promise<Value | undefined> {
    const { machines, clock } = this.#world;
    const primaries = machines.filter(({ node }) => node?.role === 'primary');
    if (primaries.length === 0) return undefined;
    const machine = this.#random.pick(primaries);
    const outcome = await this.#connection.call(
      machine,
      (node) => work(new StampedCalls(node, clock)),
      TIMEOUT_MS,
    );
    return outcome.kind === 'answered' ? outcome.value : undefined;
  }
}
