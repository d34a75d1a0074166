/** Remembers when the latest groups were synced, so that a slow write can be explained afterwards. */
import type { Clock } from '../../env/time/clock.ts';

export interface SyncTimes {
  /** The monotonic time at which the write was durable. It is the present if the write is not durable yet. */
  readonly durableMs: number;
  /** How long the log was being synced until then, for this write or for earlier ones. */
  readonly diskMs: number;
}

/** This covers several seconds on a fast disk. */
const SYNCS_MAX = 16_384;

export class SyncTimeline {
  readonly #clock: Pick<Clock, 'monotonicMs'>;
  /** These three arrays form one ring. */
  readonly #afterLsns: number[] = [];
  readonly #beganMs: number[] = [];
  readonly #endedMs: number[] = [];
  #count = 0;

  constructor(clock: Pick<Clock, 'monotonicMs'>) {
    this.#clock = clock;
  }

  /** Notes that the group after this LSN goes to the disk. */
  begin(afterLsn: number): void {
    const slot = this.#count % SYNCS_MAX;
    this.#count += 1;
    this.#afterLsns[slot] = afterLsn;
    this.#beganMs[slot] = this.#clock.monotonicMs();
    this.#endedMs[slot] = Number.POSITIVE_INFINITY;
  }

  /** Notes that the sync has ended, successfully or not, and returns its duration in milliseconds. */
  end(): number {
    const slot = (this.#count - 1) % SYNCS_MAX;
    this.#endedMs[slot] = this.#clock.monotonicMs();
    return this.#endedMs[slot] - this.#beganMs[slot]!;
  }

  /** Returns the times of a write that arrived at `sinceMs`, and whose answer rests on `lsn`. */
  timesOf(lsn: number, sinceMs: number): SyncTimes {
    const nowMs = this.#clock.monotonicMs();
    let durableMs = sinceMs;
    let diskMs = 0;
    for (let index = this.#count - 1; index >= Math.max(0, this.#count - SYNCS_MAX); index -= 1) {
      const slot = index % SYNCS_MAX;
      const endedMs = Math.min(this.#endedMs[slot]!, nowMs);
      if (endedMs <= sinceMs) break;
      if (this.#afterLsns[slot]! >= lsn) continue;
      durableMs = Math.max(durableMs, endedMs);
      diskMs += endedMs - Math.max(this.#beganMs[slot]!, sinceMs);
    }
    return { durableMs, diskMs };
  }
}
