import type { Deadline } from '../time/deadline.ts';

interface Waiter {
  /** Hands a permit to the waiter. Returns false if the waiter's deadline has ended. */
  readonly admit: () => boolean;
  next?: Waiter;
}

/** Hands out a limited number of permits, in the order in which callers ask for them. */
export class Semaphore {
  readonly #permitsMax: number;
  #permitsTaken = 0;
  #first: Waiter | undefined;
  #last: Waiter | undefined;

  constructor(permitsMax: number) {
    this.#permitsMax = permitsMax;
  }

  get isFull(): boolean {
    return this.#permitsTaken >= this.#permitsMax;
  }

  get isUnused(): boolean {
    return this.#permitsTaken === 0;
  }

  tryAcquire(): boolean {
    if (this.isFull) return false;
    this.#permitsTaken += 1;
    return true;
  }

  /** Waits for a permit. Returns false, and takes no permit, if the deadline ends first. */
  async acquire(deadline: Deadline): Promise<boolean> {
    if (deadline.isOver) return false;
    if (this.tryAcquire()) return true;
    return new Promise((resolve) => {
      const removeListener = deadline.onEnd(() => resolve(false));
      this.#enqueue({
        admit: () => {
          removeListener();
          resolve(!deadline.isOver);
          return !deadline.isOver;
        },
      });
    });
  }

  /** Passes a permit on to the first caller that still waits, or else frees the permit. */
  release(): void {
    while (this.#first !== undefined) {
      const waiter = this.#first;
      this.#first = waiter.next;
      if (this.#first === undefined) this.#last = undefined;
      if (waiter.admit()) return;
    }
    this.#permitsTaken -= 1;
  }

  #enqueue(waiter: Waiter): void {
    if (this.#last === undefined) this.#first = waiter;
    else this.#last.next = waiter;
    this.#last = waiter;
  }
}
