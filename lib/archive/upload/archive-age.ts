/**
 * Measures how long the oldest write that the archive lacks has been waiting. It samples the end of the log, so
 * that writes pay nothing for the measurement.
 */

/** During a long outage, every second sample is dropped whenever there are more than this many. */
const SAMPLE_COUNT_MAX = 1_024;

/** Says that the log had no operation after `lsn` at the monotonic time `atMs`. */
interface Sample {
  readonly lsn: number;
  readonly atMs: number;
}

export class ArchiveAge {
  #samples: Sample[] = [];

  noteLogEnd(lsn: number, atMs: number): void {
    // The first sample must stay as it is, because it may be all that dates the operations before it.
    if (this.#samples.length > 1 && this.#samples.at(-1)!.lsn === lsn) this.#samples.pop();
    this.#samples.push({ lsn, atMs });
    if (this.#samples.length > SAMPLE_COUNT_MAX) {
      this.#samples = this.#samples.filter((_, index) => index % 2 === 0);
    }
  }

  /**
   * Returns the time since the log last had no operation after `archivedLsn`. If it has had one since the first
   * sample, the time counts from that sample.
   */
  ageMs(archivedLsn: number, nowMs: number): number {
    const sample = this.#samples.findLast(({ lsn }) => lsn <= archivedLsn) ?? this.#samples[0];
    return sample === undefined ? 0 : Math.round(nowMs - sample.atMs);
  }

  /** Drops the samples that only date operations through `archivedLsn`. */
  forgetThrough(archivedLsn: number): void {
    const index = this.#samples.findLastIndex(({ lsn }) => lsn <= archivedLsn);
    if (index > 0) this.#samples = this.#samples.slice(index);
  }
}
