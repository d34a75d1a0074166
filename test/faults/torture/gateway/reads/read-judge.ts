/**
 * Judges the reads of one subject, which has one write under way at most. A read must show the last write that was
 * acknowledged or shown before the read began, or a later one.
 */
import type { Finding } from '../../checks/history-check.ts';

export class ReadJudge {
  readonly #key: string;
  /** The reply to a read after each write. A delete or an undo repeats an earlier one. */
  readonly #states: string[];
  /** The oldest state that a read may show if it begins now. */
  #floorIndex = 0;

  constructor(key: string, firstState: string) {
    this.#key = key;
    this.#states = [firstState];
  }

  /** Returns the function to call when the write is acknowledged. */
  beginWrite(state: string): () => void {
    const index = this.#states.push(state) - 1;
    return () => this.#raiseFloor(index);
  }

  /** Returns the function that judges the read's reply. */
  beginRead(reader: string): (reply: string) => Finding | undefined {
    const floorIndex = this.#floorIndex;
    return (reply) => {
      const index = this.#states.indexOf(reply, floorIndex);
      if (index >= 0) {
        this.#raiseFloor(index);
        return undefined;
      }
      return {
        kind: this.#states.includes(reply) ? 'stale' : 'phantom',
        key: this.#key,
        detail: `${reader} got ${reply}, expected ${this.#states.slice(floorIndex).join(' or ')}`,
      };
    };
  }

  #raiseFloor(index: number): void {
    this.#floorIndex = Math.max(this.#floorIndex, index);
  }
}
