/**
 * Bounds the age of a node's data, by its own clocks alone.
 *
 * The node notes the time before it checks its lease, or asks for a read index. Once it shows that position, it has
 * every write that was acknowledged before that time. This is a *confirmation*. A heartbeat is none, because it may
 * have waited in a buffer.
 *
 * While bounded reads or watches want confirmations, the node renews them at half of the tightest bound.
 */
import { DRIFT_MAX } from '../../cluster/read-leases/step-lease.ts';
import { isEnding } from '../../cluster/role-machine.ts';
import { sleep } from '../../env/time/clock.ts';
import { type Instant, msSince } from '../../env/time/instant.ts';
import type { Position } from '../../protocol/position.ts';
import type { ServiceState } from '../service-state.ts';
import type { LastConfirmation } from '../read-api.ts';

interface Confirmation {
  readonly at: Instant;
  readonly position: Position;
  readonly isAnswered: boolean;
}

export interface DataAgeOptions extends Pick<ServiceState, 'clock'> {
  readonly role: Pick<ServiceState['role'], 'state'>;
  readonly generation: Pick<ServiceState['generation'], 'engine'>;
  /** Tries to get a new confirmation, unless the data is younger than `ageMsMax`. Never rejects. */
  readonly renew: (ageMsMax: number) => Promise<void>;
}

/** Renewals go on for one to two of these periods after the last demand. */
const DEMAND_PERIOD_MS = 10_000;
const PAUSE_MS = { min: 20, max: 250 } as const;

export class DataAge {
  readonly #options: DataAgeOptions;
  #confirmed: Confirmation | undefined;
  /** The tightest bounds of this period and of the one before. */
  #boundMs = Infinity;
  #earlierBoundMs = Infinity;
  #isRenewing = false;

  constructor(options: DataAgeOptions) {
    this.#options = options;
  }

  /** It is Infinity without a confirmation, and after the node has replaced its data with older data. */
  get ms(): number {
    const confirmed = this.#confirmed;
    const { engine } = this.#options.generation;
    if (confirmed === undefined || engine === undefined) return Infinity;
    const { at, position } = confirmed;
    if (position.lsn > engine.visibleLsn || !engine.history.contains(position)) return Infinity;
    return msSince(at, this.#options.clock) * (1 + DRIFT_MAX);
  }

  get latest(): LastConfirmation {
    const confirmed = this.#confirmed;
    if (confirmed === undefined) return { sinceMs: Infinity, isAnswered: false };
    return {
      sinceMs: this.#options.clock.monotonicMs() - confirmed.at.monotonicMs,
      isAnswered: confirmed.isAnswered,
    };
  }

  /** Call this when the node shows the position. */
  confirm(confirmation: Confirmation): void {
    if (confirmation.at.monotonicMs < (this.#confirmed?.at.monotonicMs ?? -Infinity)) return;
    this.#confirmed = confirmation;
  }

  /** Tries to keep the age below `boundMs` for the next 10 s. This reads no clock, so every read can call it. */
  demand(boundMs: number): void {
    if (boundMs < this.#boundMs) this.#boundMs = boundMs;
    if (!this.#isRenewing) void this.#renewWhileWanted();
  }

  get #tightestMs(): number {
    return Math.min(this.#boundMs, this.#earlierBoundMs);
  }

  async #renewWhileWanted(): Promise<void> {
    const { clock, role, renew } = this.#options;
    this.#isRenewing = true;
    let periodEndMs = clock.monotonicMs() + DEMAND_PERIOD_MS;
    while (this.#tightestMs < Infinity && !isEnding(role.state)) {
      const dueAgeMs = this.#tightestMs / 2;
      await renew(dueAgeMs);
      await sleep(clock, Math.min(Math.max(dueAgeMs - this.ms, PAUSE_MS.min), PAUSE_MS.max));
      if (clock.monotonicMs() < periodEndMs) continue;
      periodEndMs = clock.monotonicMs() + DEMAND_PERIOD_MS;
      this.#earlierBoundMs = this.#boundMs;
      this.#boundMs = Infinity;
    }
    this.#isRenewing = false;
  }
}
