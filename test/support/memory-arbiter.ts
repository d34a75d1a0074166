/** An arbiter in memory, on the fake clock. A test can take it down, or cut single nodes off from it. */
import {
  type Arbiter,
  type StoredText,
  type SwapResult,
  UnfitArbiterError,
} from '../../lib/arbiter/arbiter.ts';
import { type Clock, sleep } from '../../lib/env/time/clock.ts';

/**
 * How the arbiter treats the calls of a node:
 *
 *   refusing       each call fails at once
 *   silent         each call hangs until its caller gives up, and changes nothing
 *   read-only      reads work, and each write fails
 *   answers-lost   a swap takes effect, but its caller gets an error
 *   swaps-delayed  the caller of a swap gets an error, and the swap waits for `deliverDelayedSwaps`
 */
export type ArbiterFault = 'refusing' | 'silent' | 'read-only' | 'answers-lost' | 'swaps-delayed';

const LATENCY_MS = 2;
const FOREVER_MS = 86_400_000;

export class MemoryArbiter {
  url = 'memory://arbiter';
  /** The fault that all nodes meet, unless `faults` names another for a node. */
  fault: ArbiterFault | undefined;
  /** The faults of single nodes, by the name of the node. */
  readonly faults = new Map<string, ArbiterFault>();
  /** If true, `verify` reports that this store ignores the condition of a swap. */
  isUnfit = false;
  /** A read takes this long. */
  readMs = LATENCY_MS;
  /** A swap or a verification takes this long. */
  writeMs = LATENCY_MS;
  stored: StoredText | null = null;
  probe: StoredText | null = null;
  readCount = 0;
  /** Every text that a swap has stored, oldest first. */
  readonly history: string[] = [];
  #versionCount = 0;
  readonly #delayedSwaps: (() => void)[] = [];

  /** Returns the connection of one node. No call settles after `clock` has ended. */
  connect(name: string, clock: Clock): Arbiter {
    const faultOf = (): ArbiterFault | undefined => this.faults.get(name) ?? this.fault;
    const reach = async (signal: AbortSignal, latencyMs = this.readMs): Promise<void> => {
      await sleep(clock, faultOf() === 'silent' ? FOREVER_MS : latencyMs, signal);
      if (faultOf() === 'refusing') throw new Error('the arbiter refuses connections');
    };
    const reachToWrite = async (signal: AbortSignal): Promise<void> => {
      await reach(signal, this.writeMs);
      if (faultOf() === 'read-only') throw new Error('the arbiter is full');
    };
    return {
      url: this.url,
      probe: {
        read: (signal) => reach(signal).then(() => this.probe),
        compareAndSwap: async (expectedVersion, text, signal) => {
          await reachToWrite(signal);
          if ((this.probe?.version ?? null) !== expectedVersion) return { kind: 'conflict' };
          return { kind: 'swapped', version: this.#setProbe(text) };
        },
      },
      read: async (signal) => {
        await reach(signal);
        this.readCount += 1;
        return this.stored;
      },
      compareAndSwap: async (expectedVersion, text, signal) => {
        await reachToWrite(signal);
        if (faultOf() === 'swaps-delayed') {
          this.#delayedSwaps.push(() => this.#swap(expectedVersion, text));
          throw new Error('the arbiter has not answered');
        }
        const result = this.#swap(expectedVersion, text);
        if (faultOf() === 'answers-lost') throw new Error('the answer of the arbiter was lost');
        return result;
      },
      verify: async (signal) => {
        await reachToWrite(signal);
        this.#setProbe(this.probe?.text ?? '{}');
        if (this.isUnfit) throw new UnfitArbiterError('the arbiter ignores the condition of a swap');
      },
      close: async () => {},
    };
  }

  /** Replaces the text without a condition, as an operator would. Returns the version of the new text. */
  overwrite(text: string): string {
    this.#versionCount += 1;
    this.stored = { text, version: String(this.#versionCount) };
    return this.stored.version;
  }

  /** Carries out the swaps that the fault `swaps-delayed` has held back. */
  deliverDelayedSwaps(): void {
    for (const swap of this.#delayedSwaps.splice(0)) swap();
  }

  #setProbe(text: string): string {
    this.probe = { text, version: String(Number(this.probe?.version ?? 0) + 1) };
    return this.probe.version;
  }

  #swap(expectedVersion: string | null, text: string): SwapResult {
    if ((this.stored?.version ?? null) !== expectedVersion) return { kind: 'conflict' };
    this.history.push(text);
    return { kind: 'swapped', version: this.overwrite(text) };
  }
}
