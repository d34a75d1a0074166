/**
 * Keeps a queue for each key. A job that may write stands in the queues of all its keys, and starts when it is the
 * first in each.
 *
 * A connection whose client has closed its side also holds a *reservation*: a place for the commands that the
 * gateway has received, but not yet turned into jobs. Those jobs later take that place.
 *
 * A script may write keys in whose queues it does not stand. So a job that has been sent, and whose caller has left,
 * holds back all later jobs that it may meet. One of them may be that caller's newer write.
 *
 * Every place has a ticket, and waits only for lower tickets and for running jobs. So nothing waits in a circle.
 */
import { assert } from '../../base/errors.ts';

/** The keys that a job or a reservation uses, each with the prefix of its database. No key comes twice. */
export interface KeyClaim {
  readonly queueKeys: readonly string[];
  /** True for a flush, and for a script that declares no keys. */
  readonly mayWriteAnyKey: boolean;
}

export interface QueuedJob extends KeyClaim {
  /** Stands for the job's connection. */
  readonly caller: object;
  /** `KeyQueues` sets this field and the next two. */
  ticket: number;
  isRunning: boolean;
  isBesideAbandoned: boolean;
  /** Returns true if both jobs may write a key or a channel that one of them does not name. */
  mayMeet(other: this): boolean;
}

class Reservation {
  readonly ticket: number;
  readonly ended = Promise.withResolvers<void>();
  readonly isRunning = false;
  queueKeys: readonly string[] = [];

  constructor(ticket: number) {
    this.ticket = ticket;
  }
}

const GROUP_JOBS_MAX = 256;

export class KeyQueues<Job extends QueuedJob> {
  readonly #queues = new Map<string, (Job | Reservation)[]>();
  readonly #reservations = new Map<object, Reservation>();
  /** The reservations that may write any key, by their callers. */
  readonly #wildcards = new Map<object, Reservation>();
  /** The running jobs that may have written, and whose callers have left. */
  readonly #abandoned = new Set<Job>();
  /** The jobs that wait for a reservation or an abandoned job which is in none of their queues. */
  readonly #heldBack = new Set<Job>();
  #ticketCount = 0;

  add(job: Job): void {
    const reservation = this.#reservations.get(job.caller);
    job.ticket = reservation === undefined ? (this.#ticketCount += 1) : reservation.ticket - 0.5;
    this.#insert(job);
  }

  /** Returns the jobs that may be able to start now. */
  remove(job: Job): Job[] {
    this.#heldBack.delete(job);
    const advanced = this.#withdraw(job);
    return this.#abandoned.delete(job) ? [...advanced, ...this.#heldBack] : advanced;
  }

  /** Holds back the later jobs that this running job may meet, until it is removed. */
  noteAbandoned(job: Job): void {
    this.#abandoned.add(job);
  }

  /** Gives a caller a reservation, or changes the keys of the one that it has. Returns the jobs that may start now. */
  reserve(caller: object, { queueKeys, mayWriteAnyKey }: KeyClaim): Job[] {
    const reservation = this.#reservations.get(caller) ?? new Reservation((this.#ticketCount += 1));
    const advanced = this.#withdraw(reservation);
    reservation.queueKeys = queueKeys;
    this.#insert(reservation);
    this.#reservations.set(caller, reservation);
    if (mayWriteAnyKey) this.#wildcards.set(caller, reservation);
    return [...advanced, ...this.#heldBack];
  }

  /** Ends a caller's reservation, if it has one. Returns the jobs that may be able to start now. */
  release(caller: object): Job[] {
    const reservation = this.#reservations.get(caller);
    if (reservation === undefined) return [];
    this.#reservations.delete(caller);
    this.#wildcards.delete(caller);
    reservation.ended.resolve();
    return [...this.#withdraw(reservation), ...this.#heldBack];
  }

  /** Returns true if a client that may have left has a write in the queue of one of these keys. */
  hasAbandoned(keys: readonly string[]): boolean {
    const isAbandoned = (place: Job | Reservation): boolean =>
      place instanceof Reservation || this.#abandoned.has(place);
    return keys.some((key) => this.#queues.get(key)?.some(isAbandoned));
  }

  /** Returns the ends of the reservations that come before this caller's next command. */
  reservationsAhead(caller: object): Promise<void>[] {
    const ticket = this.#reservations.get(caller)?.ticket ?? Infinity;
    const ahead = [...this.#reservations.values()].filter((reservation) => reservation.ticket < ticket);
    return ahead.map(({ ended }) => ended.promise);
  }

  /**
   * Marks `first` as running, with the jobs that wait only for it or for each other, and returns them in their
   * order. The group is empty if `first` has to wait.
   */
  startGroup(first: Job): Job[] {
    assert(!first.isRunning, 'a job starts once');
    return this.#grow([], [first]);
  }

  /** Works like `startGroup` for the jobs that wait only for a running group, and returns those. */
  extendGroup(running: readonly Job[]): Job[] {
    return this.#grow(running, []);
  }

  /** Returns the jobs that wait in the queues of a running group's keys. */
  waitingBehind(running: readonly Job[]): Job[] {
    const keys = new Set(running.flatMap(({ queueKeys }) => queueKeys));
    const places = new Set(keys.values().flatMap((key) => this.#queues.get(key) ?? []));
    return [...places].filter((place): place is Job => !place.isRunning && !(place instanceof Reservation));
  }

  #grow(running: readonly Job[], candidates: Job[]): Job[] {
    const added: Job[] = [];
    const takenCounts = new Map<string, number>();
    const nextFor = (key: string): Job | Reservation | undefined =>
      this.#queues.get(key)![takenCounts.get(key) ?? 0];
    const take = (job: Job): void => {
      for (const key of job.queueKeys) {
        // Most keys have no second job.
        if (this.#queues.get(key)!.length === 1) continue;
        takenCounts.set(key, (takenCounts.get(key) ?? 0) + 1);
        const next = nextFor(key);
        if (next !== undefined && !(next instanceof Reservation)) candidates.push(next);
      }
    };
    running.forEach(take);
    for (const job of candidates) {
      if (running.length + added.length >= GROUP_JOBS_MAX) break;
      if (job.isRunning || !job.queueKeys.every((key) => nextFor(key) === job) || this.#holdBack(job)) {
        continue;
      }
      job.isRunning = true;
      job.isBesideAbandoned = this.#abandoned.size > 0;
      added.push(job);
      take(job);
    }
    return added;
  }

  /** Returns true, and remembers the job, if it has to wait for a place outside its queues. */
  #holdBack(job: Job): boolean {
    if (this.#reservations.size + this.#abandoned.size + this.#heldBack.size === 0) return false;
    const isHeldBack = this.#meetsReservation(job) || this.#meetsAbandoned(job);
    if (isHeldBack) this.#heldBack.add(job);
    else this.#heldBack.delete(job);
    return isHeldBack;
  }

  /** Returns true if the job or an earlier reservation may write any key. */
  #meetsReservation(job: Job): boolean {
    // Wildcards do not wait for each other, or a stream of them would run one at a time, and pile up.
    const ignoresWildcards = this.#wildcards.has(job.caller);
    for (const [caller, { ticket }] of job.mayWriteAnyKey ? this.#reservations : this.#wildcards) {
      if (ticket <= job.ticket && !(ignoresWildcards && this.#wildcards.has(caller))) return true;
    }
    return false;
  }

  #meetsAbandoned(job: Job): boolean {
    return this.#abandoned.values().some((other) => other.ticket <= job.ticket && other.mayMeet(job));
  }

  #insert(place: Job | Reservation): void {
    for (const key of place.queueKeys) {
      const queue = this.#queues.get(key);
      if (queue === undefined) this.#queues.set(key, [place]);
      else {
        queue.splice(
          queue.findLastIndex((other) => other.isRunning || other.ticket <= place.ticket) + 1,
          0,
          place,
        );
      }
    }
  }

  /** Returns the waiting jobs that have become the first of a queue. */
  #withdraw(place: Job | Reservation): Job[] {
    const advanced: Job[] = [];
    for (const key of place.queueKeys) {
      const queue = this.#queues.get(key)!;
      const index = queue.indexOf(place);
      assert(index !== -1, 'a place is in the queue of each of its keys');
      queue.splice(index, 1);
      const head = queue[0];
      if (head === undefined) this.#queues.delete(key);
      else if (index === 0 && !head.isRunning && !(head instanceof Reservation)) advanced.push(head);
    }
    return advanced;
  }
}
