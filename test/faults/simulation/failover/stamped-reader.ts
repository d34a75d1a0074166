/**
 * A client that reads the keys of the other clients on any node, through the product's `DataCalls`. It keeps
 * the answers that claim to be linearizable: those to plain reads, and those to `read=any` without `Shiplog-Step`.
 */
import type { SeededRandom } from '../../../support/seeded-random.ts';
import { Connection } from '../connection.ts';
import type { ReadRecord } from '../../histories/history-record.ts';
import { StampedCalls } from '../stamped-calls.ts';
import { PROBE_KEY, type World } from '../world.ts';

/** The reader soon gives up on a silent node, so that it keeps reading on the others. */
const TIMEOUTS_MS = [100, 100, 1_000] as const;
const THINK_MS_MAX = 160;
const PROBE_KEY_SHARE = 0.3;
const ANY_READS_SHARE = 0.5;

export class StampedReader {
  readonly readsInStep: ReadRecord[] = [];
  readonly #world: World;
  readonly #name: string;
  readonly #random: SeededRandom;
  readonly #connection: Connection;

  constructor(world: World, name: string) {
    this.#world = world;
    this.#name = `reader-${name}`;
    this.#random = world.random.fork();
    this.#connection = new Connection(world, `http://${name}`);
  }

  async run(mayGoOn: () => boolean): Promise<void> {
    while (mayGoOn()) {
      await this.#read();
      await this.#world.sleep(this.#random.below(THINK_MS_MAX));
    }
  }

  async #read(): Promise<void> {
    const { clock, counters, machines, plan, trace } = this.#world;
    const machine = this.#random.pick(machines);
    // A drill writes its key on a new primary at the earliest moment, when a stale read is most likely.
    const key = this.#random.chance(PROBE_KEY_SHARE) ? PROBE_KEY : `k${this.#random.below(plan.keyCount)}`;
    const acceptsStale = this.#random.chance(ANY_READS_SHARE);
    const id = this.#world.nextRecordId();
    const invokedAt = trace.event(this.#name, `read #${id} ${key} at ${machine.name}`);
    const outcome = await this.#connection.call(
      machine,
      (node) => new StampedCalls(node, clock, { acceptsStale }).getText(key),
      this.#random.pick(TIMEOUTS_MS),
    );
    if (outcome.kind !== 'answered') return;
    const { value, position, stamp } = outcome.value;
    const endedAt = trace.event(
      this.#name,
      `read #${id} ${value?.replace(/\.+$/, '') ?? 'nothing'}, ${stamp ?? 'in step'}`,
    );
    if (acceptsStale && stamp !== undefined) {
      counters.doubtfulReads += 1;
      return;
    }
    counters.readsInStep += 1;
    this.readsInStep.push({
      id,
      clientId: this.#name,
      nodeId: machine.name,
      kind: 'read',
      key,
      invokedAt,
      endedAt,
      minPosition: null,
      outcome: value === null ? 'not-found' : 'ok',
      value,
      role: null,
      position,
      keyPosition: null,
    });
  }
}
