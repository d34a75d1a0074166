/** Makes the archive's store misbehave, beside all that the nemesis does. Each fault ends by itself. */
import type {
  MemoryObjectStore,
  ObjectRequest,
  ObjectStoreFault,
} from '../../../support/memory-object-store.ts';
import type { SeededRandom } from '../../../support/seeded-random.ts';
import type { World } from '../world.ts';
import type { ArchivePlan, StoreFaultName } from './archive-plan.ts';

const DURATIONS_MS = [1_000, 4_000, 12_000] as const;
const SLOW_MS = [200, 800, 3_000] as const;
const LATE_MS = [300, 2_000, 10_000] as const;
/** A flaky store mishandles this share of the requests. */
const FLAKY_SHARE = 0.5;
/** During the fault `crash-at-change`, this share of the changes kills their caller. */
const CRASH_SHARE = 0.15;

interface ActiveFault {
  readonly name: StoreFaultName;
  /** The only machine that meets the fault. If it is undefined, all do. */
  readonly caller: string | undefined;
}

export class StoreFaults {
  readonly #world: World;
  readonly #store: MemoryObjectStore;
  readonly #plan: ArchivePlan;
  readonly #random: SeededRandom;
  readonly #active = new Set<ActiveFault>();

  constructor(world: World, store: MemoryObjectStore, plan: ArchivePlan, random: SeededRandom) {
    this.#world = world;
    this.#store = store;
    this.#plan = plan;
    this.#random = random;
    store.latencyMsOf = (request) => this.#latencyMsOf(request);
    store.faultOf = (request) => this.#faultOf(request);
  }

  /** Starts one fault after another while `mayGoOn` says so. Resolves when the last one has ended. */
  async run(mayGoOn: () => boolean): Promise<void> {
    const { faults, faultMs } = this.#plan;
    const lasting: Promise<void>[] = [];
    while (faults.length > 0 && mayGoOn()) {
      lasting.push(this.#befall(this.#random.pick(faults)));
      await this.#world.sleep(-faultMs * Math.log(1 - this.#random.uniform()));
    }
    await Promise.all(lasting);
  }

  /** Is called when a put or delete has taken effect. */
  noteChange(request: ObjectRequest): void {
    if (!this.#meets(request, 'crash-at-change') || !this.#random.chance(CRASH_SHARE)) return;
    const end = this.#world.disturb();
    this.#world.machine(request.caller).crash('kill');
    end();
  }

  async #befall(name: StoreFaultName): Promise<void> {
    const caller = this.#random.chance(0.3) ? this.#random.pick(this.#world.machines).name : undefined;
    const fault = { name, caller };
    this.#world.trace.event('nemesis', `the store is ${name} for ${caller ?? 'all'}`);
    this.#active.add(fault);
    await this.#world.sleep(this.#random.below(this.#random.pick(DURATIONS_MS)));
    this.#active.delete(fault);
  }

  #meets(request: ObjectRequest, name: StoreFaultName): boolean {
    return [...this.#active].some(
      (fault) => fault.name === name && (fault.caller ?? request.caller) === request.caller,
    );
  }

  #latencyMsOf(request: ObjectRequest): number {
    return 1 + this.#random.below(this.#meets(request, 'slow') ? this.#random.pick(SLOW_MS) : 20);
  }

  #faultOf(request: ObjectRequest): ObjectStoreFault | undefined {
    const { clock, counters, trace } = this.#world;
    const fault = this.#drawFault(request);
    if (fault === undefined) return undefined;
    trace.event(request.caller, `${request.method} ${request.name} meets the fault ${fault}`);
    if (fault === 'applied-late') {
      counters.lateRequests += 1;
      clock.setTimer(this.#random.below(this.#random.pick(LATE_MS)), () => this.#store.applyLateRequests(1));
    }
    return fault;
  }

  #drawFault(request: ObjectRequest): ObjectStoreFault | undefined {
    if (this.#meets(request, 'refusing')) return 'refusing';
    if (this.#meets(request, 'silent')) return 'silent';
    if (!this.#meets(request, 'flaky') || !this.#random.chance(FLAKY_SHARE)) return undefined;
    return this.#random.pick(['refusing', 'answer-lost', 'applied-late'] as const);
  }
}
