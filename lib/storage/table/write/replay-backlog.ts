/** Counts bytes that a replay of the log has to write, until a checkpoint or a snapshot covers their LSN. */
import { MIB } from '../../../base/limits.ts';

/** Bytes are counted in runs of this size, so the count may be too high by one run. */
const RUN_BYTES = MIB;

export class ReplayBacklog {
  readonly #runs: { lastLsn: number; bytes: number }[] = [];
  #bytes = 0;

  get bytes(): number {
    return this.#bytes;
  }

  add(lsn: number, bytes: number): void {
    this.#bytes += bytes;
    const run = this.#runs.at(-1);
    if (run === undefined || run.bytes >= RUN_BYTES) {
      this.#runs.push({ lastLsn: lsn, bytes });
    } else {
      run.lastLsn = lsn;
      run.bytes += bytes;
    }
  }

  forgetThrough(throughLsn: number): void {
    while (this.#runs[0] !== undefined && this.#runs[0].lastLsn <= throughLsn) {
      this.#bytes -= this.#runs.shift()!.bytes;
    }
  }
}
