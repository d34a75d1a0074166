/**
 * A reserve of file descriptors for disk files. Connections and files share one limit, which clients can
 * exhaust. Without the reserve, the log could then not create its next segment, and the node would fail.
 */
import { closeSync, openSync } from 'node:fs';

/** Enough for a new log segment, a JSON file that is being replaced, their directories, and a few reads. */
const RESERVED = 8;

class DescriptorReserve {
  readonly #held: number[] = [];

  get isFull(): boolean {
    return this.#held.length >= RESERVED;
  }

  fill(): void {
    try {
      while (!this.isFull) this.#held.push(openSync('/dev/null', 'r'));
    } catch {
      // The process has no free descriptor, so the reserve stays short. A later call to `fill` tops it up.
    }
  }

  /**
   * Frees a reserved descriptor and opens a file with it. Both steps are synchronous, so that no connection
   * can take the descriptor in between.
   * @throws the system's error.
   */
  open(path: string, flags: number, mode: number): number {
    const held = this.#held.pop();
    if (held !== undefined) closeSync(held);
    return openSync(path, flags, mode);
  }

  /** Closes a file and refills the reserve at once, before a connection can take the freed descriptor. */
  close(descriptor: number): void {
    closeSync(descriptor);
    this.fill();
  }
}

/** The process has a single reserve, because the descriptor limit applies to the whole process. */
export const descriptorReserve = new DescriptorReserve();

export function isOutOfDescriptors({ code }: NodeJS.ErrnoException): boolean {
  return code === 'EMFILE' || code === 'ENFILE';
}
