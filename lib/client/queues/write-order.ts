/**
 * Makes the writes of a key take effect in the order of the program's calls, although requests travel on many
 * connections.
 *
 * Each request, with its retries, has a ticket. It starts when the latest earlier tickets of its keys are over, so
 * writes of different keys never wait for each other. A ticket that gives up waiting is over only when those are.
 */
import { compareKeys } from '../../protocol/key-order.ts';
import type { KeysRange } from '../call-types.ts';
import { type Deadline, waitForWrite } from '../time/deadline.ts';

export interface Ticket {
  /** A later ticket has a higher number. */
  readonly number: number;
  keyCount: number;
  readonly ended: Promise<void>;
  readonly resolveEnded: () => void;
  /** This is undefined once the ticket is over. */
  earlier: readonly Ticket[] | undefined;
}

export interface OrderedKeys {
  readonly written: readonly string[];
  /** The write waits for earlier writes of these keys too, but does not delay later ones. */
  readonly checked?: readonly string[];
}

export interface Claim {
  /** Resolves when the earlier tickets of the keys are over. Undefined if there are none. */
  readonly granted: Promise<unknown> | undefined;
  readonly release: () => void;
}

/** The keys of tickets that are over are dropped in bulk, which costs less than deleting each. */
const STALE_KEYS_MIN = 10_000;

export class WriteOrder {
  readonly #latest = new Map<string, Ticket>();
  /** The deletions of ranges, oldest first. */
  readonly #ranges = new Map<Ticket, KeysRange>();
  #ticketCount = 0;
  /** Counts the keys of the tickets that are not over. */
  #keyCount = 0;

  /** Sends a request after the earlier ones of its keys. @throws ShiplogError `timeout` if they take too long. */
  run<Result>(keys: OrderedKeys, deadline: Deadline, send: () => Promise<Result>): Promise<Result> {
    const { granted, release } = this.claim(keys);
    return (granted === undefined ? send() : waitForWrite(granted, deadline).then(send)).finally(release);
  }

  /** Takes one ticket for all keys. To avoid deadlocks, a caller that has to wait must hold no other ticket. */
  claim({ written, checked = [] }: OrderedKeys): Claim {
    const earlier = [...new Set([...written, ...checked].flatMap((key) => this.latestOf(key) ?? []))];
    const ticket = this.begin(earlier);
    for (const key of written) this.add(key, ticket);
    return { granted: earlier.length === 0 ? undefined : endOf(earlier), release: () => this.end(ticket) };
  }

  /** Runs the deletion of a range in order. `work` has to wait for `earlierEnd`. Deletions may run side by side. */
  runOnRange<Result>(
    range: KeysRange,
    work: (earlierEnd: Promise<unknown>) => Promise<Result>,
  ): Promise<Result> {
    const earlier = new Set<Ticket>();
    for (const [key, ticket] of this.#latest) if (isIn(range, key)) earlier.add(ticket);
    const ticket = this.begin([...earlier, ...this.#ranges.keys()]);
    this.#ranges.set(ticket, range);
    return work(endOf([...earlier])).finally(() => this.end(ticket));
  }

  /** Returns the ticket for which a new write of the key has to wait. */
  latestOf(key: string): Ticket | undefined {
    let latest = this.#latest.get(key);
    if (latest?.earlier === undefined) latest = undefined;
    if (this.#ranges.size === 0) return latest;
    for (const [ticket, range] of this.#ranges) {
      if (ticket.number > (latest?.number ?? 0) && isIn(range, key)) latest = ticket;
    }
    return latest;
  }

  begin(earlier: readonly Ticket[]): Ticket {
    this.#ticketCount += 1;
    // The client also runs on Node.js 20, which lacks `Promise.withResolvers`.
    let resolveEnded!: () => void;
    const ended = new Promise<void>((resolve) => (resolveEnded = resolve));
    return { number: this.#ticketCount, keyCount: 0, ended, resolveEnded, earlier };
  }

  /** The ticket must be the key's latest, or follow it. */
  add(key: string, ticket: Ticket): void {
    this.#latest.set(key, ticket);
    ticket.keyCount += 1;
    this.#keyCount += 1;
  }

  /** Calling this again has no effect. */
  end(ticket: Ticket): void {
    if (ticket.earlier === undefined) return;
    if (ticket.earlier.some(({ earlier }) => earlier !== undefined)) {
      return void endOf(ticket.earlier).then(() => this.end(ticket));
    }
    ticket.earlier = undefined;
    this.#keyCount -= ticket.keyCount;
    if (this.#keyCount === 0) this.#latest.clear();
    else if (this.#latest.size > 2 * this.#keyCount + STALE_KEYS_MIN) {
      for (const [key, { earlier }] of this.#latest) if (earlier === undefined) this.#latest.delete(key);
    }
    this.#ranges.delete(ticket);
    ticket.resolveEnded();
  }
}

function endOf(tickets: readonly Ticket[]): Promise<unknown> {
  return Promise.all(tickets.map(({ ended }) => ended));
}

function isIn({ prefix = '', from = '', before }: KeysRange, key: string): boolean {
  // A program without types may pass a number as a bound.
  const isBefore = (bound: string | number): boolean => compareKeys(key, String(bound)) < 0;
  return key.startsWith(prefix) && !isBefore(from) && (before === undefined || isBefore(before));
}
