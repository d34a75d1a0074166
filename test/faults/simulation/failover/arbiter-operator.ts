/** An operator who pauses and resumes automatic failover, and restores the arbiter as the manual says. */
import type { SeededRandom } from '../../../support/seeded-random.ts';
import { Connection } from '../connection.ts';
import type { World } from '../world.ts';
import type { SimulatedArbiter } from './simulated-arbiter.ts';

const WAIT_TIMEOUT_MS = 10_000;
const PAUSE_MS_MAX = 4_000;

export class ArbiterOperator {
  readonly #world: World;
  readonly #arbiter: SimulatedArbiter;
  readonly #random: SeededRandom;
  readonly #connection: Connection;
  #isBusy = false;
  /** True from a pause until a resume has reached every member. */
  #mustResume = false;

  constructor(world: World, arbiter: SimulatedArbiter) {
    this.#world = world;
    this.#arbiter = arbiter;
    this.#random = world.random.fork();
    this.#connection = new Connection(world, 'http://operator');
  }

  /** A resume counts only once a primary has written it to the arbiter, which a replaced primary never does. */
  get isDone(): boolean {
    const obstacles = this.#world.machines.flatMap(
      ({ node }) => node?.report.status().failover?.obstacles ?? [],
    );
    return !this.#isBusy && !this.#isResumeDue && obstacles.every(({ kind }) => kind !== 'paused');
  }

  /** A command that has timed out may still pause a node later, so the status counts too. */
  get #isResumeDue(): boolean {
    return (
      this.#mustResume || this.#world.machines.some(({ node }) => node?.report.status().failover?.isPaused)
    );
  }

  /** Pauses for a while. If `restores` is true and every member has the pause, also restores a backup. */
  async pause({ restores }: { readonly restores: boolean }): Promise<void> {
    if (this.#isBusy) return;
    this.#isBusy = true;
    this.#mustResume = true;
    const isPaused = await this.#setPaused(true);
    if (isPaused && restores) {
      this.#world.counters.arbiterRestores += 1;
      this.#arbiter.restore(this.#random.pick(this.#arbiter.history));
    }
    await this.#world.sleep(this.#random.below(PAUSE_MS_MAX));
    this.#isBusy = false;
    await this.resume();
  }

  /** Repeats the resume, unless an earlier one has reached every member. */
  async resume(): Promise<void> {
    if (this.#isBusy || !this.#isResumeDue) return;
    this.#isBusy = true;
    this.#mustResume = !(await this.#setPaused(false));
    this.#isBusy = false;
  }

  /** Returns true if every member has stored the change. */
  async #setPaused(isPaused: boolean): Promise<boolean> {
    const machine = this.#random.pick(this.#world.machines);
    const command = `failover ${isPaused ? 'pause' : 'resume'} at ${machine.name}`;
    this.#world.trace.event('operator', command);
    const outcome = await this.#connection.call(
      machine,
      (node) => node.admin.setFailoverPaused(isPaused),
      WAIT_TIMEOUT_MS,
    );
    this.#world.trace.event(
      'operator',
      `${command}: ${outcome.kind === 'answered' ? JSON.stringify(outcome.value) : outcome.kind}`,
    );
    return outcome.kind === 'answered' && outcome.value.unreached.length === 0;
  }
}
