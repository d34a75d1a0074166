/**
 * File descriptors that are held back for files. Connections and files share one limit, and clients can use
 * all of it: the log could then not begin its next segment, which would be the end of the node.
 */
import { closeSync, openSync } from 'node:fs';

/** A new segment and its directory, the same for a small file that is replaced, and some for readers. */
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
      // As soon as others leave room.
    }
  }

  /**
   * Opens a file in the place of one that is held back: in the same turn, or a connection would take it.
   * @throws the system's error.
   */
  open(path: string, flags: number, mode: number): number {
    const held = this.#held.pop();
    if (held !== undefined) closeSync(held);
    return openSync(path, flags, mode);
  }

  /** Closes a file, and holds its place back, if others were given up for such as it. */
  close(descriptor: number): void {
    closeSync(descriptor);
    this.fill();
  }
}

/** One for the process, as the limit is. */
export const descriptorReserve = new DescriptorReserve();

export function isOutOfDescriptors({ code }: NodeJS.ErrnoException): boolean {
  return code === 'EMFILE' || code === 'ENFILE';
}
