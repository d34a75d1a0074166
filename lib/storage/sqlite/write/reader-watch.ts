/**
 * Tells another process's long read from the store's own, since SQLite does not say who blocks a checkpoint.
 *
 * A reader stops every checkpoint at the same frame of SQLite's WAL. A read that begins after the first such
 * checkpoint sees later frames, so it can't be the cause. If checkpoints still stop at that frame when all
 * earlier reads of the store have ended, the reader is foreign.
 */
import type { CheckpointResult } from '../store-calls.ts';

/** This many checkpoints outlast the main thread's reads, which end with their turn and are not tracked. */
const UNEXPLAINED_COUNT_MIN = 5;

interface Blockage {
  readonly copiedFrames: number;
  /** The store's reads that were open when a checkpoint first stopped at this frame. */
  readonly suspects: readonly object[];
  unexplainedCount: number;
}

export class ReaderWatch {
  #blockage: Blockage | undefined;

  get hasForeignReader(): boolean {
    return (this.#blockage?.unexplainedCount ?? 0) >= UNEXPLAINED_COUNT_MIN;
  }

  /** @param ownReads has one object for each open read of the store, the same for as long as the read lasts. */
  noteCheckpoint({ point, copiedFrames }: CheckpointResult, ownReads: readonly object[]): void {
    if (point !== undefined) {
      this.#blockage = undefined;
    } else if (this.#blockage?.copiedFrames !== copiedFrames) {
      this.#blockage = { copiedFrames, suspects: ownReads, unexplainedCount: 0 };
    } else if (!this.#blockage.suspects.some((read) => ownReads.includes(read))) {
      this.#blockage.unexplainedCount += 1;
    }
  }
}
