/**
 * A client with a key of its own that expires: sets it, touches it, and reads it at any node. Nobody else
 * writes it, so the client knows how long it has to live, by the true time, which no clock of the simulation
 * can falsify. Runs in worlds without other clients.
 */
import { isShiplogError } from '../../../lib/base/errors.ts';
import type { Position } from '../../../lib/protocol/position.ts';
import type { RequestedOperation } from '../../../lib/protocol/requested-operation.ts';
import type { SeededRandom } from '../../support/seeded-random.ts';
import { Connection } from './connection.ts';
import type { World } from './world.ts';
import { executeSingle } from '../../support/execute.ts';
import { asText } from '../../support/as-text.ts';

/** What the key holds, as far as the client was told. */
interface Lease {
  readonly value: string;
  readonly position: Position;
  /** True time before the write that gave it its deadline, and after that. */
  readonly begunMs: number;
  readonly endedMs: number;
  readonly ttlMs: number;
}

const TTLS_MS = [2_000, 8_000, 25_000] as const;
/** A write without an answer may still be carried out for so long. */
const ON_ITS_WAY_MS = 30_000;
/**
 * So much the clocks may part a node from the primary: messages take their time, and a replica hears every
 * second.
 */
const BOUND_MS = 1_500;
/** How much longer or shorter a key may live while clocks come together. */
const SHARE = 0.05;

const PREFIX = 'lease-of-';

export function isLease(key: string): boolean {
  return key.startsWith(PREFIX);
}

export class ExpiringClient {
  readonly #world: World;
  readonly #random: SeededRandom;
  readonly #connection: Connection;
  readonly #key: string;
  /** Undefined where that is not known. */
  #lease: Lease | undefined;
  /** True time up to which a value may be there. */
  readonly #mayLiveUntilMs = new Map<string, number>();
  #valueCount = 0;

  constructor(world: World, name: string) {
    this.#world = world;
    this.#random = world.random.fork();
    this.#connection = new Connection(world, `http://${name}`);
    this.#key = `${PREFIX}${name}`;
  }

  async run(mayGoOn: () => boolean): Promise<void> {
    while (mayGoOn()) {
      const dice = this.#random.uniform();
      if (dice < 0.15) await this.#set();
      else if (dice < 0.25) await this.#touch();
      else await this.#read();
      this.#world.counters.operations += 1;
      await this.#world.sleep(this.#world.plan.thinkMs * 5 * this.#random.uniform());
    }
  }

  get #nowMs(): number {
    return this.#world.clock.monotonicMs();
  }

  async #set(): Promise<void> {
    this.#valueCount += 1;
    const value = `${this.#key} ${this.#valueCount}`;
    const ttlMs = this.#random.pick(TTLS_MS);
    await this.#write(value, ttlMs, { kind: 'timed-put', key: this.#key, value, expiry: { ttlMs } });
  }

  async #touch(): Promise<void> {
    if (this.#lease === undefined) return;
    const ttlMs = this.#random.pick(TTLS_MS);
    await this.#write(this.#lease.value, ttlMs, { kind: 'touch', key: this.#key, expiry: { ttlMs } });
  }

  async #write(value: string, ttlMs: number, operation: RequestedOperation): Promise<void> {
    const { world } = this;
    const machine = this.#random.pick(
      world.machines
        .filter(({ node }) => node?.report.status().state === 'primary')
        .concat(this.#random.pick(world.machines)),
    );
    const begunMs = this.#nowMs;
    // Whatever is heard of it, it may have been carried out.
    this.#noteLife(value, begunMs + ON_ITS_WAY_MS + ttlMs);
    this.#lease = undefined;
    const outcome = await this.#connection.call(
      machine,
      (node) => executeSingle(node.writes, operation, {}),
      5_000,
    );
    const endedMs = this.#nowMs;
    const told = outcome.kind === 'answered' ? outcome.value.outcome : outcome.kind;
    world.trace.event(this.#key, `${operation.kind} of ${value} for ${ttlMs} ms at ${machine.name}: ${told}`);
    if (
      outcome.kind === 'answered' &&
      outcome.value.outcome === 'written' &&
      outcome.value.position !== null
    ) {
      this.#lease = { value, position: outcome.value.position, begunMs, endedMs, ttlMs };
    }
  }

  get world(): World {
    return this.#world;
  }

  #noteLife(value: string, untilMs: number): void {
    this.#mayLiveUntilMs.set(value, Math.max(this.#mayLiveUntilMs.get(value) ?? 0, untilMs));
  }

  async #read(): Promise<void> {
    const { world } = this;
    const lease = this.#lease;
    const machine = this.#random.pick(world.machines);
    const begunMs = this.#nowMs;
    const outcome = await this.#connection.call(
      machine,
      async (node) => {
        if (lease !== undefined) await node.reads.waitFor(lease.position, 1_000);
        return { value: asText(node.reads.read(this.#key)?.value), readMs: this.#nowMs };
      },
      5_000,
    );
    if (outcome.kind === 'refused' && isShiplogError(outcome.error, 'position-lost')) this.#lease = undefined;
    if (outcome.kind !== 'answered') return;
    const { value, readMs } = outcome.value;
    world.trace.event(this.#key, `read at ${machine.name}: ${value ?? 'nothing'}`);
    world.counters.judgedReads += 1;
    const about =
      `${machine.name} at ${Math.round(readMs)} ms, ` +
      (lease === undefined
        ? 'of a key of which nothing is known'
        : `${Math.round(readMs - lease.begunMs)} ms after ${lease.value} was to live for ${lease.ttlMs} ms`);
    if (
      value !== undefined &&
      value === lease?.value &&
      readMs > lease.endedMs + lease.ttlMs * (1 + SHARE) + BOUND_MS
    ) {
      world.violate('expired-key-shown', `${value} is still there on ${about}`);
    }
    if (
      value !== undefined &&
      begunMs > (this.#mayLiveUntilMs.get(value) ?? 0) + BOUND_MS + SHARE * ON_ITS_WAY_MS
    ) {
      world.violate('expired-key-shown', `${value} is there again on ${about}`);
    }
    if (
      value === undefined &&
      lease !== undefined &&
      readMs < lease.begunMs + lease.ttlMs * (1 - SHARE) - BOUND_MS
    ) {
      world.violate('live-key-hidden', `nothing is there on ${about}`);
    }
  }
}

/** After so long all keys have expired, and the primary has deleted them. */
export const ALL_EXPIRED_MS = ON_ITS_WAY_MS + 2 * TTLS_MS[2];
