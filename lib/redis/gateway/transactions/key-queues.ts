/**
 * Keeps a gateway's writes to each key in order. A transaction that may write joins the queues of all its
 * keys, and starts when it is first in each.
 *
 * Two more rules keep a client's writes in order when it reconnects:
 * - A client may half-close its connection before all its commands are queued. A *placeholder* in the queues
 *   then makes later transactions wait for those commands.
 * - A running transaction is *abandoned* if its client times out or disconnects. It may still commit, so
 *   later transactions that might write the same keys wait for it.
 *
 * A script or a flush can write keys that it does not name, which the queues can't order. A transaction that
 * waits for this reason is *held back*.
 *
 * Deadlocks are impossible: each entry has a sequence number (its *ticket*), and waits only for lower tickets
 * and for running transactions.
 */
import { assert } from '../../../base/errors.ts';

/** The keys on which a write queues. They are distinct, and include the database's prefix. */
export interface KeyClaim {
  readonly queueKeys: readonly string[];
  /** True for FLUSHDB, FLUSHALL, and a script without KEYS. */
  readonly mayWriteAnyKey: boolean;
}

export interface QueuedTransaction extends KeyClaim {
  /** Identifies the client connection that sent the transaction. */
  readonly caller: object;
  /** Identifies the transaction's home database, which all members of a group must share. */
  readonly database: object;
  /** `KeyQueues` sets this field and the next two. */
  ticket: number;
  isRunning: boolean;
  isBesideAbandoned: boolean;
  /** True if the two may conflict without a common key: both publish, or a script writes outside KEYS. */
  mayMeet(other: this): boolean;
}

class Placeholder {
  readonly ticket: number;
  readonly ended = Promise.withResolvers<void>();
  readonly isRunning = false;
  queueKeys: readonly string[] = [];

  constructor(ticket: number) {
    this.ticket = ticket;
  }
}

const GROUP_TRANSACTIONS_MAX = 256;

export class KeyQueues<Pending extends QueuedTransaction> {
  readonly #queues = new Map<string, (Pending | Placeholder)[]>();
  readonly #placeholders = new Map<object, Placeholder>();
  /** The placeholders whose commands may write any key, by caller. */
  readonly #wildcards = new Map<object, Placeholder>();
  readonly #abandoned = new Set<Pending>();
  readonly #heldBack = new Set<Pending>();
  #ticketCount = 0;

  add(pending: Pending): void {
    const placeholder = this.#placeholders.get(pending.caller);
    pending.ticket = placeholder === undefined ? (this.#ticketCount += 1) : placeholder.ticket - 0.5;
    this.#insert(pending);
  }

  /** Removes a transaction from its queues. Returns the transactions that this may unblock. */
  remove(pending: Pending): Pending[] {
    this.#heldBack.delete(pending);
    const advanced = this.#withdraw(pending);
    return this.#abandoned.delete(pending) ? [...advanced, ...this.#heldBack] : advanced;
  }

  noteAbandoned(pending: Pending): void {
    this.#abandoned.add(pending);
  }

  /** Adds the caller's placeholder, or replaces its keys. Returns the transactions that this may unblock. */
  setPlaceholder(caller: object, { queueKeys, mayWriteAnyKey }: KeyClaim): Pending[] {
    const placeholder = this.#placeholders.get(caller) ?? new Placeholder((this.#ticketCount += 1));
    const advanced = this.#withdraw(placeholder);
    placeholder.queueKeys = queueKeys;
    this.#insert(placeholder);
    this.#placeholders.set(caller, placeholder);
    if (mayWriteAnyKey) this.#wildcards.set(caller, placeholder);
    return [...advanced, ...this.#heldBack];
  }

  /** Removes the caller's placeholder, if any. Returns the transactions that this may unblock. */
  release(caller: object): Pending[] {
    const placeholder = this.#placeholders.get(caller);
    if (placeholder === undefined) return [];
    this.#placeholders.delete(caller);
    this.#wildcards.delete(caller);
    placeholder.ended.resolve();
    return [...this.#withdraw(placeholder), ...this.#heldBack];
  }

  /** Returns whether one of these keys has an abandoned transaction or a placeholder. */
  hasAbandoned(keys: readonly string[]): boolean {
    const isAbandoned = (entry: Pending | Placeholder): boolean =>
      entry instanceof Placeholder || this.#abandoned.has(entry);
    return keys.some((key) => this.#queues.get(key)?.some(isAbandoned));
  }

  /** Returns a promise for the release of each placeholder that the caller must not overtake. */
  placeholdersAhead(caller: object): Promise<void>[] {
    const ticket = this.#placeholders.get(caller)?.ticket ?? Infinity;
    const ahead = [...this.#placeholders.values()].filter((placeholder) => placeholder.ticket < ticket);
    return ahead.map(({ ended }) => ended.promise);
  }

  /**
   * Starts `first`, and each transaction that has only members of the group ahead of it. Returns the group in
   * order, which is empty if `first` can't start yet.
   */
  startGroup(first: Pending): Pending[] {
    assert(!first.isRunning, 'a transaction starts once');
    return this.#grow([], [first]);
  }

  /** Like `startGroup`, but adds to a running group. Returns the added transactions. */
  extendGroup(running: readonly Pending[]): Pending[] {
    return this.#grow(running, []);
  }

  /** Returns the waiting transactions that share a key with any of these running transactions. */
  waitingBehind(running: readonly Pending[]): Pending[] {
    const waiting = new Set<Pending>();
    const visited = new Set<readonly unknown[]>();
    for (const { queueKeys } of running) {
      for (const key of queueKeys) {
        const queue = this.#queues.get(key);
        if (queue === undefined || queue.length === 1 || visited.has(queue)) continue;
        visited.add(queue);
        for (const entry of queue) {
          if (!entry.isRunning && !(entry instanceof Placeholder)) waiting.add(entry);
        }
      }
    }
    return [...waiting];
  }

  #grow(running: readonly Pending[], candidates: Pending[]): Pending[] {
    const added: Pending[] = [];
    const takenCounts = new Map<string, number>();
    const nextFor = (key: string): Pending | Placeholder | undefined =>
      this.#queues.get(key)![takenCounts.get(key) ?? 0];
    const take = (pending: Pending): void => {
      for (const key of pending.queueKeys) {
        // Fast path: most keys have no other transaction queued.
        if (this.#queues.get(key)!.length === 1) continue;
        takenCounts.set(key, (takenCounts.get(key) ?? 0) + 1);
        const next = nextFor(key);
        if (next !== undefined && !(next instanceof Placeholder)) candidates.push(next);
      }
    };
    running.forEach(take);
    const { database } = running[0] ?? candidates[0]!;
    for (const pending of candidates) {
      if (running.length + added.length >= GROUP_TRANSACTIONS_MAX) break;
      if (
        pending.isRunning ||
        pending.database !== database ||
        !pending.queueKeys.every((key) => nextFor(key) === pending) ||
        this.#holdBack(pending)
      ) {
        continue;
      }
      pending.isRunning = true;
      pending.isBesideAbandoned = this.#abandoned.size > 0;
      added.push(pending);
      take(pending);
    }
    return added;
  }

  /** Decides and records whether a transaction is held back. */
  #holdBack(pending: Pending): boolean {
    if (this.#placeholders.size + this.#abandoned.size + this.#heldBack.size === 0) return false;
    const isHeldBack = this.#meetsPlaceholder(pending) || this.#meetsAbandoned(pending);
    if (isHeldBack) this.#heldBack.add(pending);
    else this.#heldBack.delete(pending);
    return isHeldBack;
  }

  /** Returns whether there is an earlier placeholder, and either it or `pending` may write any key. */
  #meetsPlaceholder(pending: Pending): boolean {
    // Wildcards don't wait for each other. Run one at a time, they could arrive faster than they finish.
    const ignoresWildcards = this.#wildcards.has(pending.caller);
    for (const [caller, { ticket }] of pending.mayWriteAnyKey ? this.#placeholders : this.#wildcards) {
      if (ticket <= pending.ticket && !(ignoresWildcards && this.#wildcards.has(caller))) return true;
    }
    return false;
  }

  #meetsAbandoned(pending: Pending): boolean {
    return this.#abandoned.values().some((other) => other.ticket <= pending.ticket && other.mayMeet(pending));
  }

  #insert(entry: Pending | Placeholder): void {
    for (const key of entry.queueKeys) {
      const queue = this.#queues.get(key);
      if (queue === undefined) this.#queues.set(key, [entry]);
      else {
        queue.splice(
          queue.findLastIndex((other) => other.isRunning || other.ticket <= entry.ticket) + 1,
          0,
          entry,
        );
      }
    }
  }

  /** Removes an entry from its queues. Returns the waiting transactions that are now first in a queue. */
  #withdraw(entry: Pending | Placeholder): Pending[] {
    const advanced: Pending[] = [];
    for (const key of entry.queueKeys) {
      const queue = this.#queues.get(key)!;
      const index = queue.indexOf(entry);
      assert(index !== -1, 'an entry is in the queue of each of its keys');
      queue.splice(index, 1);
      const head = queue[0];
      if (head === undefined) this.#queues.delete(key);
      else if (index === 0 && !head.isRunning && !(head instanceof Placeholder)) advanced.push(head);
    }
    return advanced;
  }
}
