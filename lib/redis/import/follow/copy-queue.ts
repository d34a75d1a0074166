import type { Bytes } from '../../evaluator/resp/reply.ts';
import { NameMap } from './name-map.ts';

/** Has the time since which each key has waited for its copy. */
export type WaitingKeys = ReadonlyMap<Bytes, number>;

/** The keys that one uploader has to copy. A key that changes again while it waits is copied once. */
export class CopyQueue {
  readonly #waiting = new NameMap<number>();
  #taken: WaitingKeys = new Map();

  get waitingCount(): number {
    return this.#waiting.entries.size;
  }

  /** Counts the taken keys too. */
  get count(): number {
    return this.waitingCount + this.#taken.size;
  }

  /** The time since which the oldest key has waited, or Infinity. Keys must be added in the order of their times. */
  get oldestMs(): number {
    return this.#taken.values().next().value ?? this.#waiting.entries.values().next().value ?? Infinity;
  }

  has(name: Bytes): boolean {
    return this.#waiting.entries.has(name) || this.#taken.has(name);
  }

  /** Returns false if the queue is full. */
  add(name: Bytes, sinceMs: number): boolean {
    return this.#waiting.entries.has(name) || this.#waiting.set(name, sinceMs);
  }

  /** Takes the oldest keys, which count as uncopied until `confirm`. */
  take(countMax: number): WaitingKeys {
    this.#taken = new Map(this.#waiting.entries.entries().take(countMax));
    for (const name of this.#taken.keys()) this.#waiting.delete(name);
    return this.#taken;
  }

  confirm(): void {
    this.#taken = new Map();
  }
}
