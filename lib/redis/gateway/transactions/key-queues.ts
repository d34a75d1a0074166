/**
 * Keeps a gateway's writes to each key in order. Each key has a queue. A transaction that may write joins the
 * queues of all its keys, and starts when it is first in each.
 *
 * Two more rules keep a client's writes in order when it reconnects:
 * - A client may send commands, and close its side of the connection before the gateway has queued them all.
 *   A *placeholder* in the queues then makes later transactions wait for those commands.
 * - A client may time out or disconnect while its transaction is running. The transaction is then
 *   *abandoned*. Later transactions wait for it if they might write the same keys. They need not name the
 *   same keys, because a script can write keys that are not in its KEYS.
 *
 * Deadlocks are impossible: each queue entry has a sequence number (its *ticket*), and waits only for entries
 * with lower numbers and for transactions that are already running.
 */
import { assert } from '../../../base/errors.ts';

/**
 * The keys for which a write must wait behind earlier writes. `queueKeys` has no duplicates. Each key
 * includes its database's prefix, so that `SET x` in database 0 does not wait for `SET x` in database 1.
 */
export interface KeyClaim {
  readonly queueKeys: readonly string[];
  /** True for FLUSHDB, FLUSHALL, and a script without KEYS, which don't name the keys that they write. */
  readonly mayWriteAnyKey: boolean;
}

export interface QueuedTransaction extends KeyClaim {
  /** Identifies the client connection that sent the transaction. */
  readonly caller: object;
  /**
   * The transaction's sequence number. Of two transactions that wait for the same key, the one with the lower
   * number starts first. `KeyQueues` sets this field and the next two.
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
   * The clients that have closed their side of the connection with an unfinished command that may write any
   * key, such as FLUSHDB. Later writes must wait for that command, or it could destroy their data. The
   * command does not name the keys that it writes, so it is tracked here and not just in the per-key queues.
   */
  readonly #wildcards = new Map<object, Placeholder>();
  /**
   * The running transactions whose clients have timed out or disconnected, but whose writes may still commit.
   * Later transactions that might use the same keys wait for them, so that an old write can't overwrite a
   * newer one.
   */
  readonly #abandoned = new Set<Pending>();
  /**
   * The transactions that wait so as not to overtake an unfinished write of a disconnected or timed-out
   * client. The per-key queues can't ensure this order, because a script or FLUSHDB may write keys that its
   * arguments don't name.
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
   * Call this when the client of a running transaction times out or disconnects. The client may go on to send
   * a newer write, which the old transaction must not overwrite. So later transactions that might write the
   * same keys now wait for the old one to end.
   */
  noteAbandoned(pending: Pending): void {
    this.#abandoned.add(pending);
  }

  /**
   * Keeps later writes from overtaking the unfinished writes of a client that has closed its side of the
   * connection. It puts a placeholder into the queue of each key that the client may still write. Another
   * call for the same client replaces the set of keys.
   * @returns the waiting transactions that may now be able to start.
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
   * When a client closes its side of the connection, its last writes may still be unfinished. A placeholder
   * in each key's queue keeps other writes from overtaking them. This method removes the client's
   * placeholder, if it has one.
   * @returns the waiting transactions that may now be able to start.
   */
  release(caller: object): Pending[] {
    const placeholder = this.#placeholders.get(caller);
    if (placeholder === undefined) return [];
    this.#placeholders.delete(caller);
    this.#wildcards.delete(caller);
    placeholder.ended.resolve();
    return [...this.#withdraw(placeholder), ...this.#heldBack];
  }

  /**
   * Returns true if a write to one of these keys is still pending, although its client has timed out or
   * closed its side of the connection.
   */
  hasAbandoned(keys: readonly string[]): boolean {
    const isAbandoned = (entry: Pending | Placeholder): boolean =>
      entry instanceof Placeholder || this.#abandoned.has(entry);
    return keys.some((key) => this.#queues.get(key)?.some(isAbandoned));
  }

  /**
   * Lets the client `caller` wait for earlier clients that sent writes and then closed their side of the
   * connection, so that it does not overtake those writes. Returns one promise for each such client, which
   * resolves when `release` is called for that client.
   */
  placeholdersAhead(caller: object): Promise<void>[] {
    const ticket = this.#placeholders.get(caller)?.ticket ?? Infinity;
    const ahead = [...this.#placeholders.values()].filter((placeholder) => placeholder.ticket < ticket);
    return ahead.map(({ ended }) => ended.promise);
  }

  /**
   * Selects transactions to run together, beginning with `first`. A queued transaction joins the group if all
   * transactions ahead of it on its keys are already in the group. Marks the group's transactions as running,
   * and returns them in order. Returns an empty array if `first` can't start yet.
   */
  startGroup(first: Pending): Pending[] {
    assert(!first.isRunning, 'a transaction starts once');
    return this.#grow([], [first]);
  }

  /**
   * Adds waiting transactions to a group that is already `running`, so that they can commit together with it.
   * A transaction is not added if it would overtake one that stays in the queue for the same key. Marks the
   * added transactions as running, and returns them.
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
   * Returns true if the transaction must wait for an earlier write of a disconnected or timed-out client.
   * That can be so even if they name different keys, because a script or FLUSHDB can write any key. Records
   * the answer in `#heldBack`, the set of transactions that wait for this reason.
   */
  #holdBack(pending: Pending): boolean {
    if (this.#placeholders.size + this.#abandoned.size + this.#heldBack.size === 0) return false;
    const isHeldBack = this.#meetsPlaceholder(pending) || this.#meetsAbandoned(pending);
    if (isHeldBack) this.#heldBack.add(pending);
    else this.#heldBack.delete(pending);
    return isHeldBack;
  }

  /**
   * A client may close its side of the connection before its commands have run. Later writes of other clients
   * must not overtake those commands. The per-key queues can't ensure that for a command that may write any
   * key, such as FLUSHDB. So this method returns true if `pending` arrived later, and must wait because:
   * - the closing client has sent such a command, or
   * - `pending` itself contains such a command.
   */
  #meetsPlaceholder(pending: Pending): boolean {
    // An exception: this transaction's own client may also have closed its side with a command outstanding
    // that may write any key, such as FLUSHDB. Such clients (`#wildcards`) don't wait for each other.
    // Otherwise they would run one at a time, and could arrive faster than they finish.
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
