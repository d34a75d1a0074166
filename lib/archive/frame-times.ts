import { isUncut, type LineLogObject } from './log-cover.ts';

/**
 * Tells from the names of log objects how late the frames up to an LSN are. A busy week has thousands of
 * snapshots and far more log objects, so a question must not pass over the whole log.
 */
export class FrameTimes {
  readonly #lastLsns: number[] = [];
  /** The latest time through the LSN with the same index. */
  readonly #latestMs: number[] = [];

  constructor(log: readonly LineLogObject[]) {
    const uncut = log.filter(isUncut);
    for (const { lastLsn, wallMs } of uncut.sort((one, other) => one.lastLsn - other.lastLsn)) {
      this.#lastLsns.push(lastLsn);
      this.#latestMs.push(Math.max(wallMs, this.#latestMs.at(-1) ?? 0));
    }
  }

  /** Returns the latest time in the objects that end by `lsn` and have only frames of the line, or 0. */
  latestMsThrough(lsn: number): number {
    let low = 0;
    let high = this.#lastLsns.length;
    while (low < high) {
      const middle = Math.floor((low + high) / 2);
      if (this.#lastLsns[middle]! <= lsn) low = middle + 1;
      else high = middle;
    }
    return this.#latestMs[low - 1] ?? 0;
  }
}
