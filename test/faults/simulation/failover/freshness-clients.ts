/**
 * A writer that keeps creating keys, and the clients that judge bounded reads and watches by them.
 *
 * - A bounded read must find the last key that was acknowledged more than its bound before it began.
 * - A node that keeps a watch open must have every key that was acknowledged `WATCH_AGE_MS_MAX` ago.
 * - A node that was once a read replica must never be a member, have a lease, or lead.
 * - A read replica must leave an upstream that has stopped, if that is the only fault.
 */
import { untilShown } from '../../../../lib/http/data/until-shown.ts';
import type { Node } from '../../../../lib/node/node.ts';
import { WatchCurrency } from '../../../../lib/http/data/watch-currency.ts';
import type { SeededRandom } from '../../../support/seeded-random.ts';
import { Connection } from '../connection.ts';
import type { SimulatedMachine } from '../simulated-machine.ts';
import { StampedCalls, requestOf } from '../stamped-calls.ts';
import type { World } from '../world.ts';

const PREFIX = 'aging-';
const BOUNDS_MS = [50, 200, 1_000, 3_000] as const;
const THINK_MS_MAX = { write: 300, read: 200, watch: 500 } as const;
const TIMEOUT_MS = 1_000;
const WATCH = { level: undefined, waitMs: 5_000 } as const;
/** A watch's wait, the second between two confirmations, and a margin for the drift of the node's clock. */
const WATCH_AGE_MS_MAX = 6_200;
/** A failover, and the silence after which a read replica moves, with a margin. */
const STRANDED_MS_MAX = 15_000;
/** The other judges tell writes apart by their values, so these numbers lie above the ids of all records. */
const FIRST_NUMBER = 6_000_000;

export function isAging(key: string): boolean {
  return key.startsWith(PREFIX);
}

export class FreshnessClients {
  readonly #world: World;
  readonly #random: SeededRandom;
  readonly #connection: Connection;
  readonly #acknowledged: { readonly key: string; readonly atMs: number }[] = [];
  readonly #watches = new WeakMap<Node, WatchCurrency>();
  readonly #readReplicaIds = new Set<string>();
  readonly #strandedSinceMs = new WeakMap<Node, number>();
  #number = FIRST_NUMBER;

  constructor(world: World) {
    this.#world = world;
    this.#random = world.countRandom.fork();
    this.#connection = new Connection(world, 'http://c1');
  }

  async run(mayGoOn: () => boolean): Promise<void> {
    const repeat = async (kind: keyof typeof THINK_MS_MAX, step: () => Promise<void>): Promise<void> => {
      while (mayGoOn()) {
        await step();
        await this.#world.sleep(this.#random.below(THINK_MS_MAX[kind]));
      }
    };
    await Promise.all([
      repeat('write', () => this.#write()),
      repeat('read', () => this.#read()),
      ...this.#world.machines.map((machine) => repeat('watch', () => this.#watch(machine))),
    ]);
  }

  async #write(): Promise<void> {
    const { clock, machines } = this.#world;
    const primaries = machines.filter(({ node }) => node?.role === 'primary');
    const number = (this.#number += 1);
    const key = PREFIX + number;
    const outcome = await this.#connection.call(
      this.#random.pick(primaries.length > 0 ? primaries : machines),
      (node) => new StampedCalls(node, clock).set(key, number),
      TIMEOUT_MS,
    );
    if (outcome.kind === 'answered') this.#acknowledged.push({ key, atMs: clock.monotonicMs() });
  }

  async #read(): Promise<void> {
    const { clock, counters, machines } = this.#world;
    const machine = this.#random.pick(machines);
    const boundMs = this.#random.pick(BOUNDS_MS);
    const read = async (node: Node): Promise<void> => {
      const key = this.#lastKeyOlderThan(boundMs);
      if (key === undefined) return;
      const { value, stamp } = await new StampedCalls(node, clock, { read: `${boundMs}ms` }).get(key);
      if (stamp !== undefined) counters.boundedReads += 1;
      if (value === 0) this.#violate('beyond-bound', `${machine.name} lacks ${key} at read=${boundMs}ms`);
    };
    await this.#connection.call(machine, read, TIMEOUT_MS);
  }

  /** Opens a watch as `GET /watch` does, or checks the open one. */
  async #watch(machine: SimulatedMachine): Promise<void> {
    const check = async (node: Node): Promise<void> => {
      this.#judgeRoles(node);
      this.#judgeUpstream(node);
      const currency = this.#watches.get(node) ?? (await openWatch(node));
      this.#watches.delete(node);
      currency.check();
      const key = this.#lastKeyOlderThan(WATCH_AGE_MS_MAX);
      if (key !== undefined && node.reads.read(key) === undefined) {
        this.#violate('stale-watch', `${machine.name} keeps a watch open, and lacks ${key}`);
      }
      this.#world.counters.checkedWatches += 1;
      this.#watches.set(node, currency);
    };
    await this.#connection.call(machine, check, TIMEOUT_MS);
  }

  #judgeRoles({ report }: Node): void {
    const { name, nodeId, role, readReplica, inStep, members } = report.status();
    if (readReplica === true) this.#readReplicaIds.add(nodeId);
    if (this.#readReplicaIds.has(nodeId)) {
      if (role === 'primary') this.#violate('read-replica-leads', `${name} is the primary`);
      else if (inStep) this.#violate('read-replica-leased', `${name} is in step`);
    }
    for (const member of members.filter((each) => this.#readReplicaIds.has(each.nodeId))) {
      this.#violate('read-replica-joined', `${name} lists ${member.name} as a member`);
    }
  }

  #judgeUpstream(node: Node): void {
    const { clock, machines, faultCount } = this.#world;
    const { name, readReplica, upstream } = node.report.status();
    const isStopped = machines.some((machine) => machine.url === upstream?.url && machine.node === undefined);
    const hasPrimary = machines.some((machine) => machine.node?.role === 'primary');
    if (readReplica !== true || !isStopped || !hasPrimary || faultCount > 1) {
      this.#strandedSinceMs.delete(node);
      return;
    }
    const sinceMs = this.#strandedSinceMs.get(node) ?? clock.monotonicMs();
    this.#strandedSinceMs.set(node, sinceMs);
    if (clock.monotonicMs() - sinceMs > STRANDED_MS_MAX) {
      this.#violate('read-replica-stranded', `${name} still follows ${upstream!.url}, which has stopped`);
    }
  }

  #lastKeyOlderThan(ageMs: number): string | undefined {
    const beforeMs = this.#world.clock.monotonicMs() - ageMs;
    return this.#acknowledged.findLast(({ atMs }) => atMs < beforeMs)?.key;
  }

  #violate(code: string, message: string): void {
    // A forced promotion may lose any write.
    if (!this.#world.hasForced) this.#world.violate(code, message);
  }
}

async function openWatch(node: Node): Promise<WatchCurrency> {
  const currency = new WatchCurrency(node.current, WATCH);
  await untilShown(requestOf('GET', '/watch'), node, {
    min: undefined,
    seesFills: false,
    ...currency.opening,
  });
  return currency;
}
