/** Reads through the product's `NearCache`. Now and then it is cut off, frozen, suspended or idle. */
import { messageOf } from '../../../../lib/base/errors.ts';
import type { Clock } from '../../../../lib/env/time/clock.ts';
import type {
  CacheLeaseAnswer,
  CacheLeasePoll,
} from '../../../../lib/redis/protocol/cache-lease-document.ts';
import { NearCache } from '../../../../lib/redis/gateway/near-cache/near-cache.ts';
import type { SeededRandom } from '../../../support/seeded-random.ts';
import { Connection } from '../connection.ts';
import { type SimulatedMachine, isProgramError } from '../simulated-machine.ts';
import { StampedCalls } from '../stamped-calls.ts';
import type { World } from '../world.ts';
import type { LeasedKeys } from './leased-keys.ts';
import { RedisSupport } from '../../../../lib/redis/primary/redis-support.ts';

const POLL_TIMEOUT_MS = 1_500;
const READ_TIMEOUT_MS = 300;
const THINK_MS_MAX = 120;
const CALM_MS_MAX = 8_000;
const TROUBLE_MS_MAX = 1_200;
/** This is longer than the time after which a gateway gives its lease back. */
const IDLE_MS = 11_000;
const TROUBLES = ['cut-off', 'cut-off', 'cut-off', 'frozen', 'suspended', 'idle'] as const;

export class SimulatedGateway {
  readonly #world: World;
  readonly #name: string;
  readonly #keys: LeasedKeys;
  readonly #random: SeededRandom;
  readonly #connection: Connection;
  readonly #cache: NearCache;
  #trouble: (typeof TROUBLES)[number] | undefined;
  /** Answers to polls wait for this promise. */
  #hearing = Promise.resolve();
  #suspendedMs = 0;
  /** A gateway stays with its primary until a poll fails, even if another node has taken over. */
  #primary: SimulatedMachine | undefined;

  constructor(world: World, name: string, keys: LeasedKeys) {
    this.#world = world;
    this.#name = `gateway-${name}`;
    this.#keys = keys;
    this.#random = world.countRandom.fork();
    this.#connection = new Connection(world, `http://${name}`);
    // A small cache has to give copies back.
    const bytesMax = this.#random.pick([4_200, 1 << 20]);
    this.#cache = new NearCache({
      clock: this.#ownClock(),
      borrowerId: name,
      name: this.#name,
      send: (poll) => this.#send(poll),
      bytesMax: () => bytesMax,
      warn: (message) => world.trace.event(this.#name, message),
    });
  }

  async run(mayGoOn: () => boolean): Promise<void> {
    await Promise.all([this.#readOn(mayGoOn), this.#sufferOn(mayGoOn)]);
    await this.#cache.close();
    this.#world.counters.recalls += this.#cache.figures().recalls;
  }

  /** Judges all copies that the gateway would answer with at this instant. */
  checkCopies(): void {
    if (this.#isReading) for (const keys of this.#keys.selections) this.#readCopies(keys);
  }

  get #isReading(): boolean {
    return this.#trouble === undefined || this.#trouble === 'cut-off';
  }

  #ownClock(): Clock {
    const { clock, plan } = this.#world;
    const rate = 1 - (plan.drift ?? 0) * this.#random.uniform();
    return {
      monotonicMs: () => rate * (clock.monotonicMs() - this.#suspendedMs),
      wallMs: () => Math.floor(rate * clock.monotonicMs()),
      sinceBootMs: () => clock.sinceBootMs(),
      setTimer: (delayMs, callback) => clock.setTimer(delayMs, callback),
      defer: (callback) => clock.defer(callback),
    };
  }

  async #readOn(mayGoOn: () => boolean): Promise<void> {
    while (mayGoOn()) {
      const keys = this.#random.pick(this.#keys.selections);
      if (this.#isReading && !this.#readCopies(keys)) await this.#readFromNode(keys);
      await this.#world.sleep(this.#random.below(THINK_MS_MAX));
    }
  }

  #readCopies(keys: readonly string[]): boolean {
    const rows = this.#cache.read(keys, true);
    if (rows !== undefined) this.#keys.judgeHit(this.#name, keys, rows);
    return rows !== undefined;
  }

  async #readFromNode(keys: readonly string[]): Promise<void> {
    const { machines, clock } = this.#world;
    const machine = this.#random.pick(machines);
    const outcome = await this.#connection.call(
      machine,
      (node) => new StampedCalls(node, clock).itemsInStep(keys),
      READ_TIMEOUT_MS,
    );
    if (outcome.kind !== 'answered' || !this.#isReading) return;
    for (const [index, item] of outcome.value.entries()) {
      this.#keys.raiseFloor(keys[index]!, Number(item?.value ?? 0));
      this.#cache.noteRead(keys[index]!, { item, hasValue: true });
    }
  }

  async #send(poll: CacheLeasePoll): Promise<CacheLeaseAnswer> {
    const world = this.#world;
    const primaries = world.machines.filter(({ node }) => node?.role === 'primary');
    const machine = (this.#primary ??= this.#random.pick(primaries.length > 0 ? primaries : world.machines));
    const outcome = await this.#connection.call(
      machine,
      (node) => RedisSupport.of(node).pollCacheLease(poll),
      POLL_TIMEOUT_MS,
    );
    await this.#hearing;
    if (outcome.kind === 'refused' && isProgramError(outcome.error)) {
      world.violate('program-error', `a poll failed: ${(outcome.error as Error).stack}`);
    }
    const failure = outcome.kind === 'refused' ? messageOf(outcome.error) : outcome.kind;
    const answer = outcome.kind === 'answered' ? outcome.value : { refusal: failure };
    if ('refusal' in answer) this.#primary = undefined;
    if ('refusal' in answer || answer.lent.length + answer.recalls.length > 0) {
      world.trace.event(this.#name, `poll ${poll.number} at ${machine.name}: ${JSON.stringify(answer)}`);
    }
    return answer;
  }

  async #sufferOn(mayGoOn: () => boolean): Promise<void> {
    const world = this.#world;
    while (mayGoOn()) {
      await world.sleep(this.#random.below(CALM_MS_MAX));
      const trouble = this.#random.pick(TROUBLES);
      const durationMs = trouble === 'idle' ? IDLE_MS : this.#random.below(TROUBLE_MS_MAX);
      world.trace.event(this.#name, `is ${trouble} for ${durationMs} ms`);
      const over = Promise.withResolvers<void>();
      if (trouble !== 'idle') this.#hearing = over.promise;
      this.#trouble = trouble;
      await world.sleep(durationMs);
      if (trouble === 'suspended') this.#suspendedMs += durationMs;
      this.#trouble = undefined;
      // The commands that have waited in the sockets may run before the answer to the poll is read.
      this.checkCopies();
      over.resolve();
    }
  }
}
