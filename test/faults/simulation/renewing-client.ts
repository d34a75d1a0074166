/**
 * A client that mostly touches a few large values, so that the log has renewals. Its keys outlive the run. The
 * judges compare every table and every restore with the log, in which `withRenewedValues` has resolved them.
 */
import { executeBatch } from '../../../lib/services/write-api.ts';
import type { RequestedOperation } from '../../../lib/protocol/requested-operation.ts';
import { executeSingle } from '../../support/execute.ts';
import type { SeededRandom } from '../../support/seeded-random.ts';
import { RENEWED_PREFIX } from './checkers/renewals.ts';
import { Connection } from './connection.ts';
import type { World } from './world.ts';

const KEY_COUNT = 2;
const VALUE_BYTES = 260;
const TTL_MS = 3_650 * 86_400_000;

export class RenewingClient {
  readonly #world: World;
  readonly #random: SeededRandom;
  readonly #connection: Connection;

  constructor(world: World, name: string) {
    this.#world = world;
    this.#random = world.countRandom.fork();
    this.#connection = new Connection(world, `http://${name}`);
  }

  async run(mayGoOn: () => boolean): Promise<void> {
    while (mayGoOn()) {
      await this.#write();
      await this.#world.sleep(this.#world.plan.thinkMs * 6 * this.#random.uniform());
    }
  }

  async #write(): Promise<void> {
    const primaries = this.#world.machines.filter(({ node }) => node?.report.status().state === 'primary');
    if (primaries.length === 0) return;
    const machine = this.#random.pick(primaries);
    const batch = Array.from({ length: this.#random.pick([1, 1, 3]) }, () => ({
      operation: this.#drawOperation(),
      condition: {},
    }));
    const outcome = await this.#connection.call<unknown>(
      machine,
      ({ writes }) =>
        batch.length === 1 ? executeSingle(writes, batch[0]!.operation, {}) : executeBatch(writes, batch),
      1_000,
    );
    const asked = batch.map(({ operation }) => `${operation.kind} ${operation.key}`).join(', ');
    this.#world.trace.event('renewer', `${asked} at ${machine.name}: ${outcome.kind}`);
  }

  #drawOperation(): RequestedOperation {
    const key = `${RENEWED_PREFIX}${this.#random.below(KEY_COUNT)}`;
    const dice = this.#random.uniform();
    if (dice < 0.6) return { kind: 'touch', key, expiry: { ttlMs: TTL_MS } };
    if (dice < 0.75) return { kind: 'touch', key, expiry: undefined };
    if (dice < 0.8) return { kind: 'delete', key };
    return { kind: 'put', key, value: `renewed ${this.#world.nextRecordId()}`.padEnd(VALUE_BYTES, '.') };
  }
}
