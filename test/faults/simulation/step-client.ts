/**
 * A client that writes growing numbers to a key of its own through the primary, and reads the key on any
 * node during and after each write. It uses every kind of call. A plain read, and any answer without
 * `Shiplog-Step`, has to show all that was acknowledged or read without that stamp before. Runs in worlds without
 * other clients.
 */
import { formatPosition } from '../../../lib/protocol/position.ts';
import { LEASE_MS } from '../../../lib/cluster/read-leases/step-lease.ts';
import type { SeededRandom } from '../../support/seeded-random.ts';
import { Connection } from './connection.ts';
import type { SimulatedMachine } from './simulated-machine.ts';
import { READ_CALLS, type StampedAnswer, StampedCalls, WRITE_CALLS } from './stamped-calls.ts';
import type { World } from './world.ts';

const READS_MAX = 4;
const TIMEOUT_MS = 3_000;
/** Most calls are plain gets and sets: they are quick enough to fall into the gaps between two nodes. */
const OTHER_CALLS_SHARE = 0.2;
/** These reads never wait for a primary, so they keep probing the leases while the others are held up. */
const ANY_READS_SHARE = 0.7;
const DELETIONS_SHARE = 0.05;

export class StepClient {
  readonly #world: World;
  readonly #random: SeededRandom;
  readonly #connection: Connection;
  readonly #key: string;
  #writeCount = 0;
  /** The highest value that was acknowledged or read without a stamp. */
  #known = 0;
  /** A key that was written, and that the next deletion of a range removes. */
  #keyToDelete: string | undefined;
  /** The last key whose deletion was acknowledged without a stamp. */
  #deletedKey: string | undefined;
  /** The number of forced promotions when the current round began. */
  #forcedCount = 0;

  constructor(world: World, name: string) {
    this.#world = world;
    this.#random = world.random.fork();
    this.#connection = new Connection(world, `http://${name}`);
    this.#key = `of-${name}`;
  }

  async run(mayGoOn: () => boolean): Promise<void> {
    while (mayGoOn()) {
      this.#forgetAfterForce();
      let isWriting = true;
      const writing = this.#write().finally(() => {
        isWriting = false;
      });
      const reads = [];
      while (isWriting) reads.push(await this.#read());
      for (let left = this.#random.below(READS_MAX + 1); left > 0; left -= 1) reads.push(await this.#read());
      const written = await writing;
      for (const read of reads) if (read && written) this.#judgePosition(read, written);
      if (this.#random.chance(DELETIONS_SHARE)) await this.#deleteRange();
      this.#world.counters.operations += 1;
      await this.#world.sleep(this.#world.plan.thinkMs * this.#random.uniform());
    }
  }

  /** A forced promotion may give up acknowledged writes, so the client begins anew after it. */
  #forgetAfterForce(): void {
    if (!this.#wasForced) return;
    this.#forcedCount = this.#world.forcedCount;
    this.#known = 0;
    this.#deletedKey = undefined;
  }

  get #wasForced(): boolean {
    return this.#world.forcedCount > this.#forcedCount;
  }

  async #write(): Promise<StampedAnswer | undefined> {
    const { clock, counters, trace } = this.#world;
    const machine = this.#pickPrimary();
    const name = this.#random.chance(OTHER_CALLS_SHARE) ? this.#random.pick(WRITE_CALLS) : 'set';
    const value = (this.#writeCount += 1);
    const answer = await this.#call(machine, async (calls) => {
      const startMs = clock.monotonicMs();
      const written = await calls[name](this.#key, value);
      if (clock.monotonicMs() - startMs > LEASE_MS / 2) counters.heldWrites += 1;
      return written;
    });
    trace.event(
      this.#key,
      `${name} ${value} at ${machine.name}: ${answer ? (answer.stamp ?? 'sure') : 'failed'}`,
    );
    if (answer && answer.stamp === undefined) this.#known = Math.max(this.#known, value);
    return answer;
  }

  async #read(): Promise<StampedAnswer | undefined> {
    const world = this.#world;
    const machine = this.#random.pick(world.machines);
    const name = this.#random.chance(OTHER_CALLS_SHARE) ? this.#random.pick(READ_CALLS) : 'get';
    const known = this.#known;
    const acceptsStale = this.#random.chance(ANY_READS_SHARE);
    const rivalEpochs = this.#epochsOfReplacedPrimaries();
    const read = async (calls: StampedCalls): Promise<StampedAnswer> => {
      const startMs = world.clock.monotonicMs();
      const wasInDoubt = machine.node!.step.mayBeStale;
      const found = await calls[name](this.#key);
      if (name === 'get' && world.clock.monotonicMs() > startMs) world.counters.heldReads += 1;
      if (wasInDoubt && !acceptsStale) world.counters.confirmedReads += 1;
      return found;
    };
    const answer = await this.#call(machine, read, acceptsStale);
    if (answer === undefined) return undefined;
    // A refusal names the node's present position, not that of the value which it rests on.
    const judged = name === 'refusedIncrement' ? undefined : answer;
    const what = `${name} of ${this.#key} at ${machine.name}`;
    if (answer.stamp !== undefined) {
      world.counters.doubtfulReads += 1;
      if (name === 'getInStep') world.violate('stamped-in-step', `${what} is stamped ${answer.stamp}`);
      const mayBeStale =
        acceptsStale || judged === undefined || rivalEpochs.includes(answer.position.epochNumber);
      if (answer.value < known && !mayBeStale && !this.#wasForced) {
        world.violate('stale-read', `the plain ${what} shows ${answer.value}, after ${known} was known`);
      }
      return judged;
    }
    world.counters.judgedReads += 1;
    if (answer.value < known && !this.#wasForced) {
      world.violate(
        'stale-in-step',
        `${what} shows ${answer.value} without a stamp, after ${known} was known`,
      );
    }
    this.#known = Math.max(this.#known, answer.value);
    return judged;
  }

  /**
   * These worlds have no arbiter, so a primary goes on beside the node that an operator has promoted in its place.
   * It and its replicas can only warn.
   */
  #epochsOfReplacedPrimaries(): readonly number[] {
    const statuses = this.#world.machines.flatMap(({ node }) => node?.report.status() ?? []);
    const latest = Math.max(...statuses.map(({ epoch }) => epoch?.number ?? 0));
    return statuses.flatMap(({ role, epoch }) =>
      role === 'primary' && epoch!.number < latest ? epoch!.number : [],
    );
  }

  /** A read that names the position of a write, or a later one of its epoch, has to show that write. */
  #judgePosition(read: StampedAnswer, written: StampedAnswer): void {
    const { epochNumber, epochTag, lsn } = written.position;
    const isSameEpoch = read.position.epochNumber === epochNumber && read.position.epochTag === epochTag;
    if (!isSameEpoch || read.position.lsn < lsn || read.value >= written.value) return;
    this.#world.violate(
      'position-after-value',
      `${this.#key} is ${read.value} at ${formatPosition(read.position)}, ` +
        `but ${written.value} was written at ${formatPosition(written.position)}`,
    );
  }

  /** Checks the last deletion, deletes the key that was written for it, and writes the next one. */
  async #deleteRange(): Promise<void> {
    const [deleted, toDelete] = [this.#deletedKey, this.#keyToDelete];
    if (deleted !== undefined) {
      const found = await this.#call(this.#random.pick(this.#world.machines), (calls) => calls.get(deleted));
      if (found && found.stamp === undefined && found.value !== 0 && !this.#wasForced) {
        this.#world.violate('stale-in-step', `${deleted} is back, though its deletion had no stamp`);
      }
    }
    if (toDelete !== undefined) {
      const isSafe = await this.#call(
        this.#pickPrimary(),
        async (calls) => (await calls.deleteKeys(toDelete)) === undefined,
      );
      if (isSafe === true) this.#deletedKey = toDelete;
    }
    const next = `deleted-${this.#key}-${this.#writeCount}.`;
    const written = await this.#call(this.#pickPrimary(), (calls) => calls.set(next, 1));
    this.#keyToDelete = written && written.stamp === undefined ? next : undefined;
  }

  #pickPrimary(): SimulatedMachine {
    const { machines } = this.#world;
    const primaries = machines.filter(({ node }) => node?.report.status().state === 'primary');
    return this.#random.pick(primaries.length > 0 ? primaries : machines);
  }

  /** Returns undefined if the call was refused or got no answer. */
  async #call<Value>(
    machine: SimulatedMachine,
    work: (calls: StampedCalls) => Promise<Value>,
    acceptsStale = false,
  ): Promise<Value | undefined> {
    const { clock } = this.#world;
    const outcome = await this.#connection.call(
      machine,
      (node) => work(new StampedCalls(node, clock, { acceptsStale })),
      TIMEOUT_MS,
    );
    return outcome.kind === 'answered' ? outcome.value : undefined;
  }
}
