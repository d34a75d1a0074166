/**
 * The keys that simulated gateways lease, and the judge of their copies. Each write stores a higher number. A
 * copy has to show all that was acknowledged or read in step before that instant, and what the latest primary
 * shows.
 */
import type { Row } from '../../../../lib/redis/gateway/near-cache/copies.ts';
import type { World } from '../world.ts';

const LEASED_PREFIX = 'lent-';
/** One batch writes both of these keys. */
export const PAIR = [`${LEASED_PREFIX}one`, `${LEASED_PREFIX}other`] as const;
export const EXPIRING_KEY = `${LEASED_PREFIX}expiring`;
export const EXPIRING_TTL_MS = 4_000;

export function isLeased(key: string): boolean {
  return key.startsWith(LEASED_PREFIX);
}

export class LeasedKeys {
  readonly #world: World;
  /** The lowest number that each key may still show. */
  readonly #floors = new Map<string, number>();
  #newKeyCount = 0;

  constructor(world: World) {
    this.#world = world;
  }

  /** The sets of keys that gateways read together. The new keys are missing at first, and are written once. */
  get selections(): readonly (readonly string[])[] {
    return [PAIR, [EXPIRING_KEY], [this.#newKey(0)], [this.#newKey(1)]];
  }

  takeNewKey(): string {
    this.#newKeyCount += 1;
    return this.#newKey(0);
  }

  floorOf(key: string): number {
    return this.#floors.get(key) ?? 0;
  }

  raiseFloor(key: string, number: number): void {
    this.#floors.set(key, Math.max(this.floorOf(key), number));
  }

  judgeHit(gatewayName: string, keys: readonly string[], rows: readonly Row[]): void {
    const world = this.#world;
    world.counters.nearCacheHits += 1;
    // A forced promotion gives up what leases promise.
    if (world.hasForced) return;
    const numbers = rows.map(({ item }) => Number(item?.value ?? 0));
    if (new Set(numbers).size > 1) {
      world.violate('torn-copies', `${gatewayName} shows a pair as ${numbers.join(' and ')}`);
    }
    for (const [index, key] of keys.entries()) {
      const [number, floor] = [numbers[index]!, this.floorOf(key)];
      const mayHaveExpired = key === EXPIRING_KEY && number === 0;
      if (number < floor && !mayHaveExpired) {
        world.violate('stale-copy', `${gatewayName} shows ${number} for ${key}, after ${floor} was known`);
      }
      const shown = this.#shownByPrimary(key) ?? number;
      if (shown !== number) {
        world.violate('stale-copy', `${gatewayName} shows ${number} for ${key}, and the primary ${shown}`);
      }
    }
  }

  /** Returns undefined unless the latest epoch has a primary that is in step. */
  #shownByPrimary(key: string): number | undefined {
    const nodes = this.#world.machines.flatMap(({ node }) => node ?? []);
    const epochNumber = Math.max(...nodes.map(({ reads }) => reads.visiblePosition().epochNumber));
    const primary = nodes.find(
      ({ role, step, reads }) =>
        role === 'primary' && step.isSure && reads.visiblePosition().epochNumber === epochNumber,
    );
    return primary && Number(primary.reads.read(key)?.value ?? 0);
  }

  #newKey(offset: number): string {
    return `${LEASED_PREFIX}new-${this.#newKeyCount + offset}`;
  }
}
