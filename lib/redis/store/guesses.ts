/**
 * Remembers the rows that this gateway has last read or written. Any of them may be out of date, so a guess only
 * serves to prepare a conditional batch without a read. lib/write/turns/README.md has the rules.
 */
import { MIB } from '../../base/limits.ts';
import { GUESSED_DEADLINE_ERROR_MS_MAX } from '../../protocol/turn-document.ts';
import type { Item, StoredItem } from '../../evaluator/view/view.ts';

/** A missing key has no item. */
interface Guess {
  readonly item: StoredItem | undefined;
  /** True if the gateway has needed a turn to write this row. Others have probably replaced it by now. */
  isContended?: true;
}

/** The guesses form two generations of this size. When the young one is full, the old one goes. */
const GENERATION_BYTES = 2 * MIB;
const GUESS_BYTES_MAX = GENERATION_BYTES / 8;
/** A guess costs about this much memory on top of its key and value. */
const OVERHEAD_BYTES = 200;

export class Guesses {
  #young = new Map<string, Guess>();
  #old = new Map<string, Guess>();
  #youngBytes = 0;

  /** Returns the rows of all these stored keys, or undefined if one is unknown or has passed its deadline. */
  of(keys: readonly string[], nowMs: number): readonly Guess[] | undefined {
    const guesses = [];
    for (const key of keys) {
      const guess = this.#young.get(key) ?? this.#old.get(key);
      if (guess === undefined || (guess.item?.deadlineMs ?? Infinity) <= nowMs) return undefined;
      guesses.push(guess);
    }
    return guesses;
  }

  note(key: string, item: StoredItem | undefined): void {
    const bytes = OVERHEAD_BYTES + key.length + (item?.value.length ?? 0);
    if (bytes > GUESS_BYTES_MAX) return this.forget(key);
    this.#young.set(key, { item });
    this.#youngBytes += bytes;
    if (this.#youngBytes < GENERATION_BYTES) return;
    this.#old = this.#young;
    this.#young = new Map();
    this.#youngBytes = 0;
  }

  /**
   * Notes a write of this gateway. `item` is undefined for a delete.
   * @param delayMs the time that the write took. The primary has begun the key's lifetime somewhere within it.
   */
  noteWritten(
    key: string,
    item: Item | undefined,
    position: string | null | undefined,
    delayMs: number,
  ): void {
    if (item === undefined) return this.note(key, undefined);
    const { value, deadlineMs } = item;
    const isVague = deadlineMs !== undefined && delayMs > GUESSED_DEADLINE_ERROR_MS_MAX;
    if (position == null || isVague || value.length > GUESS_BYTES_MAX) return this.forget(key);
    // A value may be a slice of a client's input, which would keep all that input in memory.
    this.note(key, { value: Buffer.from(value, 'latin1').toString('latin1'), deadlineMs, position });
  }

  noteContended(keys: readonly string[]): void {
    for (const key of keys) {
      const guess = this.#young.get(key);
      if (guess !== undefined) guess.isContended = true;
    }
  }

  isContended(key: string): boolean {
    return this.#young.get(key)?.isContended === true;
  }

  forget(key: string): void {
    this.#young.delete(key);
    this.#old.delete(key);
  }
}
