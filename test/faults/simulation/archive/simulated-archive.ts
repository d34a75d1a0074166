/**
 * The archive of a simulated cluster: one store for all nodes. It keeps copies of the store from random
 * moments, because an operator may have to restore at any time. The judge reads them after the run.
 */
import type { ArchiveOptions } from '../../../../lib/archive/archive-options.ts';
import type { Clock } from '../../../../lib/env/time/clock.ts';
import { MemoryObjectStore, type ObjectRequest } from '../../../support/memory-object-store.ts';
import type { SeededRandom } from '../../../support/seeded-random.ts';
import type { SimulatedMachine } from '../simulated-machine.ts';
import type { World } from '../world.ts';
import { type ArchivePlan, drawArchivePlan } from './archive-plan.ts';
import { StoreFaults } from './store-faults.ts';

/** The store's objects at one moment. */
export interface StoreCopy {
  /** The number of the last event in the trace. */
  readonly at: number;
  readonly wallMs: number;
  readonly objects: ReadonlyMap<string, Buffer>;
}

/** The store is copied after this share of its changes. */
const COPY_SHARE = 0.15;
/** Once all faults have ended, a request may still hang for 30 s, and the archiver may wait before it retries. */
const CATCH_UP_MS = 90_000;
const POLL_MS = 500;

export class SimulatedArchive {
  readonly plan: ArchivePlan;
  readonly faults: StoreFaults;
  readonly copies: StoreCopy[] = [];
  readonly random: SeededRandom;
  readonly #world: World;
  readonly #store = new MemoryObjectStore();

  /** @param given takes the place of what `random` draws. */
  constructor(world: World, given: Partial<ArchivePlan>, random: SeededRandom) {
    this.#world = world;
    this.random = random;
    this.plan = { ...drawArchivePlan(random.fork()), ...given };
    this.faults = new StoreFaults(world, this.#store, this.plan, random.fork());
    this.#store.onChange = (request) => this.#noteChange(request);
  }

  /** Returns the options of one process. No request settles after the process's `clock` has ended. */
  connect(machine: SimulatedMachine, clock: Clock): ArchiveOptions {
    const { intervalMs, retentionMs, sizeBytesMax } = this.plan;
    const store = this.#store.connect(machine.name, clock);
    return { store, intervalMs, retentionMs, sizeBytesMax: sizeBytesMax ?? undefined };
  }

  /** Waits until the primary reports that the archive has its whole log, and takes the last copy. */
  async finish(primary: SimulatedMachine): Promise<void> {
    const hasCaughtUp = (): boolean => {
      const status = primary.node?.report.status();
      return status !== undefined && status.archive?.position === status.positions.durable;
    };
    for (let waitedMs = 0; !hasCaughtUp() && waitedMs < CATCH_UP_MS; waitedMs += POLL_MS) {
      await this.#world.sleep(POLL_MS);
    }
    if (!hasCaughtUp()) {
      const status = JSON.stringify(primary.node?.report.status().archive);
      this.#world.violate('archive-behind', `${primary.describe()}, and reports the archive as ${status}`);
    }
    this.#takeCopy();
  }

  #noteChange(request: ObjectRequest): void {
    const { caller, method, name } = request;
    this.#world.trace.event('store', `${method} by ${caller}: ${name}`);
    if (!this.#world.machines.some((machine) => machine.name === caller)) {
      return this.#world.violate('clone-acts', `${caller} changes the archive: ${method} ${name}`);
    }
    if (method === 'delete') this.#world.counters.archiveDeletes += 1;
    if (this.random.chance(COPY_SHARE)) this.#takeCopy();
    this.faults.noteChange(request);
  }

  #takeCopy(): void {
    const { clock, trace } = this.#world;
    this.copies.push({ at: trace.count, wallMs: clock.wallMs(), objects: new Map(this.#store.objects) });
  }
}
