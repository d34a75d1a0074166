/**
 * Tracks since when objects have been obsolete. It lives in the primary's memory, so a restart or a failover
 * begins every grace anew. That can only delay a deletion.
 */
import type { ListedObject } from '../object-store.ts';

export class GracePeriod {
  readonly #graceMs: number;
  /** Monotonic times by object name. The objects that became obsolete first come first. */
  #obsoleteSinceMs = new Map<string, number>();

  constructor(graceMs: number) {
    this.#graceMs = graceMs;
  }

  /**
   * Takes all objects that a listing shows to be obsolete, and returns the names of those that may go now.
   *
   * An object never goes after one listing alone. A listing is not atomic: it may show a snapshot's parts,
   * but miss the manifest that was stored meanwhile.
   * @param excessBytes this much goes even if its grace has not ended.
   */
  select(obsolete: readonly ListedObject[], nowMs: number, excessBytes: number): Set<string> {
    const sizes = new Map(obsolete.map(({ name, sizeBytes }) => [name, sizeBytes]));
    const known = [...this.#obsoleteSinceMs].filter(([name]) => sizes.has(name));
    const due = new Set<string>();
    let dueBytes = 0;
    for (const [name, sinceMs] of known) {
      if (nowMs - sinceMs < this.#graceMs && dueBytes >= excessBytes) break;
      due.add(name);
      dueBytes += sizes.get(name)!;
    }
    this.#obsoleteSinceMs = new Map(known);
    for (const name of sizes.keys()) {
      if (!this.#obsoleteSinceMs.has(name)) this.#obsoleteSinceMs.set(name, nowMs);
    }
    return due;
  }
}
