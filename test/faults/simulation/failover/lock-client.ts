/**
 * A client that competes for a lock the way `lib/client/locks` does: it creates a key with a TTL at
 * `ack=step`, renews it, and deletes it. It notes, in true time, when it was entitled to the lock.
 */
import type { WriteCondition } from '../../../../lib/services/write-api.ts';
import { type Position, formatPosition } from '../../../../lib/protocol/position.ts';
import type { RequestedOperation } from '../../../../lib/protocol/requested-operation.ts';
import { executeSingle } from '../../../support/execute.ts';
import type { SeededRandom } from '../../../support/seeded-random.ts';
import type { LockTenure } from '../../histories/locks.ts';
import { Connection } from '../connection.ts';
import type { World } from '../world.ts';

/** A lock outlives a failover. So if the failover loses the key, the old holder still relies on it. */
export const LOCK_TTL_MS = 8_000;
/** The product's client relies on a lock for this share of its TTL. */
const SAFE_TTL_SHARE = 0.95;
const LOCK_PREFIX = 'lock/';
const KEY = `${LOCK_PREFIX}job`;
const WORK_MS = [100, 1_000, 5_000] as const;
const TIMEOUT_MS = 3_000;
const EXPIRY_DELAY_MS = 1_500;

/** A write of the lock's key that was acknowledged. */
interface Grant {
  readonly position: Position;
  readonly safeUntilMs: number;
}

/** Other checks leave locks out: their values are not unique, and the primary deletes expired ones. */
export function isLock(key: string): boolean {
  return key.startsWith(LOCK_PREFIX);
}

export class LockClient {
  readonly tenures: LockTenure[] = [];
  readonly #world: World;
  readonly #name: string;
  readonly #random: SeededRandom;
  readonly #connection: Connection;

  constructor(world: World, name: string) {
    this.#world = world;
    this.#name = `locker-${name}`;
    this.#random = world.random.fork();
    this.#connection = new Connection(world, `http://${name}`);
  }

  async run(mayGoOn: () => boolean): Promise<void> {
    while (mayGoOn()) {
      const grant = await this.#put({ ifNoneMatch: '*' });
      if (grant !== undefined) await this.#hold(grant);
      await this.#world.sleep(this.#random.below(600));
    }
  }

  /** Deletes the lock's key, so that it does not expire while the nodes are compared. */
  async clear(): Promise<void> {
    await this.#send({ kind: 'delete', key: KEY }, {});
    // The key may have just expired. The primary then deletes it by itself.
    await this.#world.sleep(EXPIRY_DELAY_MS);
  }

  async #hold(first: Grant): Promise<void> {
    const { clock, counters } = this.#world;
    const fromMs = clock.monotonicMs();
    let grant = first;
    await this.#work();
    while (this.#random.chance(0.3) && clock.monotonicMs() < grant.safeUntilMs) {
      const renewed = await this.#put({ ifMatch: [grant.position] });
      if (renewed === undefined || clock.monotonicMs() > grant.safeUntilMs) break;
      grant = renewed;
      await this.#work();
    }
    const untilMs = Math.min(clock.monotonicMs(), grant.safeUntilMs);
    this.tenures.push({ holder: this.#name, fromMs, untilMs });
    counters.locksHeld += 1;
    await this.#send({ kind: 'delete', key: KEY }, { ifMatch: [grant.position] });
  }

  #work(): Promise<void> {
    return this.#world.sleep(this.#random.below(this.#random.pick(WORK_MS)));
  }

  async #put(condition: WriteCondition): Promise<Grant | undefined> {
    const safeUntilMs = this.#world.clock.monotonicMs() + SAFE_TTL_SHARE * LOCK_TTL_MS;
    const position = await this.#send(
      { kind: 'timed-put', key: KEY, value: this.#name, expiry: { ttlMs: LOCK_TTL_MS } },
      condition,
    );
    return position === null ? undefined : { position, safeUntilMs };
  }

  /** Asks any node that takes itself for the primary. Returns null unless the write was acknowledged. */
  async #send(operation: RequestedOperation, condition: WriteCondition): Promise<Position | null> {
    const { machines, trace } = this.#world;
    const primaries = machines.filter(({ node }) => node?.role === 'primary');
    if (primaries.length === 0) return null;
    const machine = this.#random.pick(primaries);
    const outcome = await this.#connection.call(
      machine,
      (node) => executeSingle(node.writes, operation, condition, { ack: 'step' }),
      TIMEOUT_MS,
    );
    const isWritten = outcome.kind === 'answered' && outcome.value.outcome === 'written';
    const position = isWritten ? outcome.value.position : null;
    trace.event(
      this.#name,
      `${operation.kind} at ${machine.name}: ${position === null ? 'no' : formatPosition(position)}`,
    );
    return position;
  }
}
