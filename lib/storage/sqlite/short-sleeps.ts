/**
 * Linux lets a running thread finish its time slice, up to 4 ms, whatever its priority. A thread that wakes
 * up on the same core waits so long, and with it a read or a sync. So the store's writer sleeps for a moment
 * after each few hundred rows.
 */
const NEVER_NOTIFIED = new Int32Array(new SharedArrayBuffer(Int32Array.BYTES_PER_ELEMENT));
const SLEEP_MS = 0.005;
/** About half a millisecond of work. */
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
