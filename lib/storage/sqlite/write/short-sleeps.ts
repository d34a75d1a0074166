/**
 * Makes the store's writer thread sleep briefly after every few hundred rows, so that other threads can run.
 *
 * A low priority is not enough, because Linux lets a running thread finish its time slice of up to 4 ms.
 * Without the sleeps, a thread on the same core could wait that long to serve a read or to finish a sync.
 */
const NEVER_NOTIFIED = new Int32Array(new SharedArrayBuffer(Int32Array.BYTES_PER_ELEMENT));
const SLEEP_MS = 0.005;
/** These rows take about half a millisecond to write. */
const ROWS_BETWEEN_SLEEPS = 384;

export class ShortSleeps {
  #rowCount = 0;

  /** Counts rows that the calling thread works on, and blocks it when a sleep is due. */
  count(rowCount: number): void {
    this.#rowCount += rowCount;
    if (this.#rowCount < ROWS_BETWEEN_SLEEPS) return;
    this.#rowCount = 0;
    Atomics.wait(NEVER_NOTIFIED, 0, 0, SLEEP_MS);
  }
}
