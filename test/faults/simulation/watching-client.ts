/**
 * A client that adds 1 to two keys of its own in one batch, again and again, and watches them, each time on
 * any node. Whichever of its writes survive, every history has the changes x=1 y=1 x=2 y=2 …, so a change
 * that is missing, doubled or out of order shows. Runs in worlds without other clients.
 */
import { isShiplogError } from '../../../lib/base/errors.ts';
import type { Position } from '../../../lib/protocol/position.ts';
import type { Node } from '../../../lib/node/node.ts';
import type { WatchEvent } from '../../../lib/services/watch/watcher.ts';
import type { SeededRandom } from '../../support/seeded-random.ts';
import { Connection } from './connection.ts';
import type { World } from './world.ts';
import { executeBatch } from '../../../lib/services/write-api.ts';

const WAIT_TIMEOUT_MS = 1_000;
/** Writes during which it sometimes does not watch: the log moves on meanwhile. */
const NAP_WRITES = 30;

export class WatchingClient {
  readonly #world: World;
  readonly #random: SeededRandom;
  readonly #connection: Connection;
  readonly #prefix: string;
  /** The last position that it was told, and what both keys held there. */
  #place: { readonly position: Position; readonly count: number } | undefined;

  constructor(world: World, name: string) {
    this.#world = world;
    this.#random = world.random.fork();
    this.#connection = new Connection(world, `http://${name}`);
    this.#prefix = `of-${name}/`;
  }

  async run(mayGoOn: () => boolean): Promise<void> {
    while (mayGoOn()) {
      if (this.#random.chance(0.02)) await this.#write(NAP_WRITES);
      if (this.#random.chance(0.1)) this.#place = undefined;
      await Promise.all([this.#write(1 + this.#random.below(3)), this.#watch()]);
      this.#world.counters.operations += 1;
      await this.#world.sleep(this.#world.plan.thinkMs * this.#random.uniform());
    }
  }

  async #write(count: number): Promise<void> {
    const writes = ['x', 'y'].map((name) => ({
      operation: { kind: 'increment', key: this.#prefix + name, by: 1n } as const,
      condition: {},
    }));
    for (let left = count; left > 0; left -= 1) {
      const primaries = this.#world.machines.filter(({ node }) => node?.report.status().state === 'primary');
      if (primaries.length > 0) {
        await this.#connection.call(
          this.#random.pick(primaries),
          (node) => executeBatch(node.writes, writes),
          WAIT_TIMEOUT_MS,
        );
      }
    }
  }

  async #watch(): Promise<void> {
    const { machines, counters, trace } = this.#world;
    const machine = this.#random.pick(machines);
    const start = this.#place?.position ?? 'initial';
    const outcome = await this.#connection.call(
      machine,
      (node) => this.#watchAt(node, start),
      WAIT_TIMEOUT_MS,
    );
    trace.event(this.#prefix, `watches at ${machine.name}: ${outcome.kind}`);
    // A connection may break after any line.
    if (outcome.kind === 'answered') {
      return this.#judge(this.#random.chance(0.2) ? outcome.value.slice(0, -1) : outcome.value);
    }
    if (outcome.kind !== 'refused') return;
    if (!isShiplogError(outcome.error)) {
      return this.#world.violate('program-error', `a watch failed: ${String(outcome.error)}`);
    }
    if (outcome.error.status !== 410) return;
    counters[outcome.error.code === 'position-lost' ? 'lostWatches' : 'compactedWatches'] += 1;
    this.#place = undefined;
  }

  async #watchAt(node: Node, start: Position | 'initial'): Promise<readonly WatchEvent[]> {
    const leaving = new AbortController();
    const events: WatchEvent[] = [];
    try {
      const watch = await node.watches.open(
        { prefixes: [], keys: [`${this.#prefix}x`, `${this.#prefix}y`], start, hasValues: true },
        leaving.signal,
      );
      for (let left = 3 + this.#random.below(4); left > 0; left -= 1) {
        events.push(...(await watch.next(20)));
        if (this.#random.chance(0.3)) await this.#world.sleep(this.#random.below(30));
      }
      return events;
    } finally {
      leaving.abort(new Error('the client has left'));
    }
  }

  #judge(events: readonly WatchEvent[]): void {
    const world = this.#world;
    const counts = { x: this.#place?.count ?? 0, y: this.#place?.count ?? 0 };
    for (const { key, value, position } of events) {
      if (key !== undefined) {
        const name = key.at(-1) as 'x' | 'y';
        const [got, expected] = [
          `${name}=${String(value)}`,
          `${counts.x === counts.y ? 'x' : 'y'}=${counts.y + 1}`,
        ];
        if (this.#place !== undefined && got !== expected) {
          return world.violate('wrong-change', `${this.#prefix}: got ${got}, expected ${expected}`);
        }
        counts[name] = Number(String(value));
      }
      if (position === undefined) continue;
      if (counts.x !== counts.y) {
        return world.violate('torn-batch', `${this.#prefix}: a position at x=${counts.x} y=${counts.y}`);
      }
      if (key !== undefined) world.counters.watchedBatches += 1;
      this.#place = { position, count: counts.x };
    }
  }
}
