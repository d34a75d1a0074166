/**
 * Orders a gateway's writes with one queue for each key. A transaction that may write joins the queues of all
 * its keys, and starts when it is first in each.
 *
 * A half-closed connection also gets a *placeholder* in the queues. It keeps the position for commands that
 * the gateway has received but not yet queued.
 *
 * A script may write keys that it has not declared. So if a transaction is in flight and its client has
 * stopped waiting (it is *abandoned*), it blocks all later transactions that might write the same keys. One
 * of those could be a newer write from the same client, after a reconnect.
 *
 * Every entry has a sequence number, its *ticket*, and waits only for lower tickets and for running
 * transactions. That rules out deadlocks.
 */
import { assert } from '../../base/errors.ts';

/** The distinct keys that a queue entry uses, each with its database prefix. */
export interface KeyClaim {
  readonly queueKeys: readonly string[];
  /** True for a flush, and for a script that declares no keys. */
  readonly mayWriteAnyKey: boolean;
}

export interface QueuedTransaction extends KeyClaim {
  /** Identifies the client connection that sent the transaction. */
  readonly caller: object;
  /**
   * The transaction's sequence number: lower numbers come first in the per-key queues. `KeyQueues` sets this
   * field, `isRunning` and `isBesideAbandoned`.
   */
  ticket: number;
  isRunning: boolean;
  isBesideAbandoned: boolean;
  /**
   * Returns true if the two transactions might conflict even without a key in common in `queueKeys`: both
   * publish messages, or one has a script that may write keys outside its KEYS.
   */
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
  /**
   * The queue positions reserved for half-closed connections whose remaining commands may write any key, as
   * FLUSHDB does.
   */
  readonly #wildcards = new Map<object, Placeholder>();
  /** The running transactions that may have written, and whose clients have timed out or disconnected. */
  readonly #abandoned = new Set<Pending>();
  /**
   * The transactions that wait for an earlier write of a disconnected or timed-out client. They share no
   * declared key with that write, but might still conflict with it, for example through a script.
   */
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

  /**
   * Notes that a running transaction has lost its client. It now blocks later transactions that might
   * conflict.
   */
  noteAbandoned(pending: Pending): void {
    this.#abandoned.add(pending);
  }

  /**
   * Creates or updates the placeholder that keeps a connection's position in the queues of these keys.
   * Returns the transactions that this may unblock.
   */
  setPlaceholder(caller: object, { queueKeys, mayWriteAnyKey }: KeyClaim): Pending[] {
    const placeholder = this.#placeholders.get(caller) ?? new Placeholder((this.#ticketCount += 1));
    const advanced = this.#withdraw(placeholder);
    placeholder.queueKeys = queueKeys;
    this.#insert(placeholder);
    this.#placeholders.set(caller, placeholder);
    if (mayWriteAnyKey) this.#wildcards.set(caller, placeholder);
    return [...advanced, ...this.#heldBack];
  }

  /**
   * Removes the queue positions reserved for a half-closed connection, if there are any. Returns the
   * transactions that this may unblock.
   */
  release(caller: object): Pending[] {
    const placeholder = this.#placeholders.get(caller);
    if (placeholder === undefined) return [];
    this.#placeholders.delete(caller);
    this.#wildcards.delete(caller);
    placeholder.ended.resolve();
    return [...this.#withdraw(placeholder), ...this.#heldBack];
  }

  /** Returns true if one of these keys has a pending write from a client that may have disconnected. */
  hasAbandoned(keys: readonly string[]): boolean {
    const isAbandoned = (entry: Pending | Placeholder): boolean =>
      entry instanceof Placeholder || this.#abandoned.has(entry);
    return keys.some((key) => this.#queues.get(key)?.some(isAbandoned));
  }

  /**
   * Returns a promise for each half-closed connection that still has writes to run ahead of those of
   * `caller`. Each promise resolves when `release` is called for that connection.
   */
  placeholdersAhead(caller: object): Promise<void>[] {
    const ticket = this.#placeholders.get(caller)?.ticket ?? Infinity;
    const ahead = [...this.#placeholders.values()].filter((placeholder) => placeholder.ticket < ticket);
    return ahead.map(({ ended }) => ended.promise);
  }

  /**
   * Forms a group from `first` and the transactions that wait only for it or for each other. Marks them as
   * running, and returns them in order. The group is empty if `first` can't start yet.
   */
  startGroup(first: Pending): Pending[] {
    assert(!first.isRunning, 'a transaction starts once');
    return this.#grow([], [first]);
  }

  /**
   * Adds to a group of running transactions the queued transactions that nothing outside the group blocks.
   * Marks the added transactions as running, and returns them.
   */
  extendGroup(running: readonly Pending[]): Pending[] {
    return this.#grow(running, []);
  }

  /** Returns the waiting transactions that share a key with any of these running transactions. */
  waitingBehind(running: readonly Pending[]): Pending[] {
    const keys = new Set(running.flatMap(({ queueKeys }) => queueKeys));
    const entries = new Set(keys.values().flatMap((key) => this.#queues.get(key) ?? []));
    return [...entries].filter(
      (entry): entry is Pending => !entry.isRunning && !(entry instanceof Placeholder),
    );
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
    for (const pending of candidates) {
      if (running.length + added.length >= GROUP_TRANSACTIONS_MAX) break;
      if (
        pending.isRunning ||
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

  /**
   * Returns true if the transaction must wait for an earlier write of a disconnected or timed-out client. The
   * two need not name the same key, because a script or FLUSHDB can write keys that it does not name. Also
   * adds the transaction to `#heldBack`, or removes it.
   */
  #holdBack(pending: Pending): boolean {
    if (this.#placeholders.size + this.#abandoned.size + this.#heldBack.size === 0) return false;
    const isHeldBack = this.#meetsPlaceholder(pending) || this.#meetsAbandoned(pending);
    if (isHeldBack) this.#heldBack.add(pending);
    else this.#heldBack.delete(pending);
    return isHeldBack;
  }

  /**
   * Returns true if the transaction must wait for a half-closed connection's earlier commands, even without a
   * key in common. That is the case if the transaction or those commands may write any key, as FLUSHDB does.
   */
  #meetsPlaceholder(pending: Pending): boolean {
    // If two half-closed connections both have a command that may write any key (such as FLUSHDB), neither
    // waits for the other. A steady stream of such connections would otherwise run one at a time, and pile
    // up.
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
