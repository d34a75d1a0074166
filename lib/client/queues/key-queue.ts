import type { Deadline } from '../time/deadline.ts';
import { mayQueueCalls } from './may-queue-calls.ts';
import { Semaphore } from './semaphore.ts';

/** Lets the next caller in a key's queue proceed. Calling the function again has no effect. */
export type LeaveQueue = () => void;

/**
 * Lets the callers in one program work on a key one at a time. At the node, all but one of their conditional writes
 * would fail in every round.
 */
export class KeyQueue {
  readonly #semaphores = new Map<string, Semaphore>();

  /** Returns whether a caller is working on the key. */
  isBusy(key: string): boolean {
    return this.#semaphores.has(key);
  }

  /** Waits until all earlier callers have left the key. Returns undefined if the deadline ends first. */
  async enter(key: string, deadline: Deadline): Promise<LeaveQueue | undefined> {
    if (deadline.isOver) return undefined;
    if (!mayQueueCalls()) return () => {};
    const semaphore = this.#semaphores.get(key) ?? new Semaphore(1);
    this.#semaphores.set(key, semaphore);
    if (!(await semaphore.acquire(deadline))) return undefined;
    let hasLeft = false;
    return () => {
      if (hasLeft) return;
      hasLeft = true;
      semaphore.release();
      if (semaphore.isUnused) this.#semaphores.delete(key);
    };
  }
}
