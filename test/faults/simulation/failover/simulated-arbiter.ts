/**
 * The arbiter of a simulated cluster: the record and the probe entry, each with compare-and-swap, at an
 * address of the network. The entries are always correct. The faults are those of a real store and of the way to it.
 *
 * A request that has left a node travels on the world's clock. So it may arrive after its caller has given
 * up, crashed or restarted.
 */
import type { Arbiter, StoredText, SwapResult } from '../../../../lib/arbiter/arbiter.ts';
import { messageOf } from '../../../../lib/base/errors.ts';
import { type Clock, sleep } from '../../../../lib/env/time/clock.ts';
import type { SeededRandom } from '../../../support/seeded-random.ts';
import type { SimulatedMachine } from '../simulated-machine.ts';
import type { World } from '../world.ts';
import { HolderJudge } from './holder-judge.ts';
import { type StoredRecord, parseStoredRecord } from './stored-record.ts';

export const ARBITER_URL = 'http://arbiter';

/**
 *   refusing  each call fails at once
 *   silent    each call is swallowed
 *   slow      requests and answers take up to seconds
 *   flaky     some answers get lost, and some swaps are applied long after their caller got an error
 *   full      reads work, and each write is refused
 */
export type ArbiterTrouble = 'refusing' | 'silent' | 'slow' | 'flaky' | 'full';

/** Lets a fault strike at the next swap. Returns for how many milliseconds the swap is held up. */
export type SwapTrap = (caller: SimulatedMachine) => number;

type CallName = 'read' | 'swap' | 'advance' | 'verify' | 'read probe' | 'swap probe';

const SLOW_MS = [200, 800, 3_000] as const;
const LATE_SWAP_MS = [300, 2_000, 8_000] as const;
/** A flaky arbiter mishandles this share of the calls. */
const FLAKY_SHARE = 0.6;
const ONE_WAY_MS_MAX = 500;

export class SimulatedArbiter {
  readonly holderJudge: HolderJudge;
  /** Every text that was ever stored, oldest first. An operator may have a backup of any of them. */
  readonly history: StoredText[] = [];
  readonly #world: World;
  readonly #random: SeededRandom;
  #troubles: ArbiterTrouble[] = [];
  #traps: SwapTrap[] = [];
  #stored: StoredText | null = null;
  #probe: StoredText | null = null;
  #probeCount = 0;
  #lastLateWriteMs = 0;
  #record: StoredRecord | undefined;
  /** True from a restore until the next swap. The record may be outdated then, through no fault of a node. */
  #isRestored = false;

  constructor(world: World) {
    this.#world = world;
    this.#random = world.random.fork();
    this.holderJudge = new HolderJudge(world, () => (this.#isRestored ? undefined : this.#record));
  }

  /** The record that the register holds now. It is undefined if the register is empty. */
  get record(): StoredRecord | undefined {
    return this.#record;
  }

  /** The machine that the record names as the primary. */
  get primary(): SimulatedMachine | undefined {
    const primaryNodeId = this.#record?.primaryNodeId;
    return this.#world.machines.find(({ nodeId }) => nodeId !== undefined && nodeId === primaryNodeId);
  }

  /** Returns the connection of one process. No call settles after the process's `clock` has ended. */
  connect(machine: SimulatedMachine, clock: Clock): Arbiter {
    const caller = { machine, clock };
    return {
      url: machine.isArbiterUrlEdited ? 'simulated://arbiter,spare' : 'simulated://arbiter',
      read: (signal) => this.#call(caller, signal, 'read', () => this.#stored),
      compareAndSwap: (expectedVersion, text, signal) =>
        this.#call(caller, signal, this.#isAdvance(text) ? 'advance' : 'swap', () =>
          this.#swap(machine, expectedVersion, text),
        ),
      probe: {
        read: (signal) => this.#call(caller, signal, 'read probe', () => this.#probe),
        compareAndSwap: (expectedVersion, text, signal) =>
          this.#call(caller, signal, 'swap probe', (): SwapResult =>
            (this.#probe?.version ?? null) === expectedVersion
              ? this.#storeProbe(machine, text)
              : { kind: 'conflict' },
          ),
      },
      verify: async (signal) => {
        await this.#call(caller, signal, 'verify', () => this.#rewriteProbe(machine));
      },
      close: () => Promise.resolve(),
    };
  }

  /** Returns true if a call of this machine would succeed now, within about a second. */
  serves({ network, url }: SimulatedMachine): boolean {
    const { plan, networkSlowness } = this.#world;
    if (plan.networkMs * networkSlowness > ONE_WAY_MS_MAX) return false;
    return (
      this.#troubles.length === 0 && network.isOpen(url, ARBITER_URL) && network.isOpen(ARBITER_URL, url)
    );
  }

  /** Starts a trouble, and returns the function that ends it. */
  beginTrouble(trouble: ArbiterTrouble): () => void {
    this.#troubles.push(trouble);
    return () => {
      const index = this.#troubles.indexOf(trouble);
      if (index !== -1) this.#troubles.splice(index, 1);
    };
  }

  trapNextSwap(trap: SwapTrap): void {
    this.#traps.push(trap);
  }

  /** Replaces the register's content with a backup, or with nothing. */
  restore(backup: StoredText | null): void {
    this.#isRestored = true;
    this.#stored = backup;
    this.#probe = null;
    this.#record = backup === null ? undefined : parseStoredRecord(backup.text);
    this.#world.trace.event('arbiter', backup === null ? 'is wiped' : `is restored to ${backup.text}`);
  }

  heal(): void {
    this.#troubles = [];
    this.#traps = [];
  }

  /** Waits for the writes that have timed out and are still to be applied. */
  async untilLateWritesLand(): Promise<void> {
    const leftMs = this.#lastLateWriteMs - this.#world.clock.monotonicMs();
    if (leftMs > 0) await this.#world.sleep(leftMs);
  }

  async #call<Value>(
    { machine, clock }: { readonly machine: SimulatedMachine; readonly clock: Clock },
    signal: AbortSignal,
    name: CallName,
    execute: () => Value,
  ): Promise<Value> {
    // A process that is frozen or gone sends nothing.
    await sleep(clock, 0, signal);
    this.#world.trace.event(machine.name, `calls the arbiter: ${name}`);
    return await new Promise<Value>((resolve, reject) => {
      const onAbort = (): void => reject(signal.reason as Error);
      if (signal.aborted) onAbort();
      signal.addEventListener('abort', onAbort, { once: true });
      const deliver = (settle: () => void): void =>
        clock.defer(() => {
          signal.removeEventListener('abort', onAbort);
          settle();
        });
      this.#exchange(machine, name, execute).then(
        (value) => deliver(() => resolve(value)),
        (error: unknown) => deliver(() => reject(new Error(messageOf(error)))),
      );
    });
  }

  async #exchange<Value>(machine: SimulatedMachine, name: CallName, execute: () => Value): Promise<Value> {
    const { url } = machine;
    const isWrite = !name.startsWith('read');
    await this.#travel(machine, url, ARBITER_URL);
    if (this.#troubles.includes('refusing')) throw new Error('the arbiter refuses connections');
    if (this.#troubles.includes('silent')) return await new Promise<never>(() => {});
    if (isWrite && this.#troubles.includes('full')) throw new Error('the arbiter has no space left');
    const trap = name === 'swap' ? this.#traps.shift() : undefined;
    if (trap !== undefined) await this.#world.sleep(trap(machine));

    const isMishandled = this.#troubles.includes('flaky') && this.#random.chance(FLAKY_SHARE);
    if (isMishandled && isWrite && this.#random.chance(0.5)) {
      if (name === 'swap') this.#world.counters.lateSwaps += 1;
      const delayMs = this.#random.below(this.#random.pick(LATE_SWAP_MS));
      this.#world.clock.setTimer(delayMs, execute);
      this.#lastLateWriteMs = Math.max(this.#lastLateWriteMs, this.#world.clock.monotonicMs() + delayMs);
      throw new Error('the arbiter has timed out');
    }
    const value = execute();
    await this.#travel(machine, ARBITER_URL, url);
    if (isMishandled) throw new Error('the answer of the arbiter was lost');
    return value;
  }

  async #travel({ network }: SimulatedMachine, from: string, to: string): Promise<void> {
    await network.open(from, to);
    const delayMs = this.#troubles.includes('slow') ? this.#random.below(this.#random.pick(SLOW_MS)) : 0;
    await this.#world.sleep(network.latencyMs(from, to) + delayMs);
  }

  /** Gives the probe entry a new version and keeps its message, as the verification of a real store does. */
  #rewriteProbe(caller: SimulatedMachine): void {
    const fields = JSON.parse(this.#probe?.text ?? '{}') as object;
    this.#storeProbe(caller, JSON.stringify({ ...fields, probe: String(this.#probeCount) }));
  }

  #storeProbe(caller: SimulatedMachine, text: string): SwapResult {
    this.#probeCount += 1;
    this.#probe = { text, version: `p${this.#probeCount}` };
    this.#world.trace.event('arbiter', `stores a probe for ${caller.name}: ${text.trim()}`);
    return { kind: 'swapped', version: this.#probe.version };
  }

  #swap(caller: SimulatedMachine, expectedVersion: string | null, text: string): SwapResult {
    const { trace } = this.#world;
    if ((this.#stored?.version ?? null) !== expectedVersion) {
      trace.event('arbiter', `refuses the swap of ${caller.name} on version ${expectedVersion}`);
      return { kind: 'conflict' };
    }
    const version = String(this.history.length + 1);
    if (!this.#isAdvance(text)) {
      this.#record = parseStoredRecord(text);
      this.#isRestored = false;
    }
    this.#stored = { text, version };
    this.history.push(this.#stored);
    trace.event('arbiter', `stores version ${version} for ${caller.name}: ${this.#describe(this.#record!)}`);
    this.#world.counters.swaps += 1;
    if (caller.original !== undefined) this.#world.violate('clone-acts', `${caller.name} changes the record`);
    this.holderJudge.judge();
    return { kind: 'swapped', version };
  }

  /** Returns true if the text is the current record with another position. */
  #isAdvance(text: string): boolean {
    return parseStoredRecord(text).nonce === this.#record?.nonce;
  }

  #describe({ epochNumber, primaryNodeId, holders, isPaused }: StoredRecord): string {
    const nameOf = (id: string): string =>
      this.#world.machines.find(({ nodeId }) => nodeId === id)?.name ?? id.slice(0, 6);
    return (
      `epoch ${epochNumber}, primary ${nameOf(primaryNodeId)}, ` +
      `holders ${holders.map(nameOf).join(' ')}${isPaused ? ', paused' : ''}`
    );
  }
}
