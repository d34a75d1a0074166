/**
 * Key reservations give clients that compete for a key fair access to it, so that optimistic transactions
 * don't starve. Each key has a FIFO queue. A client holds its reservation while it is first in the queues of
 * all its keys. README.md in this folder lists the invariants.
 */
import { expectedError } from '../../base/errors.ts';
import type { Environment } from '../../env/environment.ts';
import { randomId } from '../../env/random.ts';
import type { Timer } from '../../env/time/clock.ts';

/** A reservation that is granted or still waiting. */
export interface KeyReservation {
  readonly keys: Set<string>;
  /** Grants the reservation. Set only while the client waits. */
  begin?: (() => void) | undefined;
  /** Times out the wait for the reservation or, once it is granted, the reservation itself. */
  timer?: Timer;
  /** The time of the first renewal. */
  renewedMs?: number;
}

/** Stays below the 2 s after which a client considers a node unresponsive. */
const WAIT_MS_MAX = 1_500;
/** How long a client can keep renewing a reservation. */
const RENEWED_MS_MAX = 30_000;
const RESERVATIONS_MAX = 4_096;

export class KeyReservations {
  readonly #environment: Pick<Environment, 'clock' | 'random'>;
  readonly #queues = new Map<string, KeyReservation[]>();
  /** The reservations that await their client's next request, by id. */
  readonly #kept = new Map<string, KeyReservation>();
  #count = 0;

  constructor(environment: Pick<Environment, 'clock' | 'random'>) {
    this.#environment = environment;
  }

  /**
   * Returns the reservation with this id, extended to cover `keys`. Returns undefined if it has expired, or
   * if another client holds or awaits one of the additional keys.
   */
  resume(id: string, keys: readonly string[]): KeyReservation | undefined {
    const reservation = this.#kept.get(id);
    if (reservation === undefined) return undefined;
    this.#kept.delete(id);
    reservation.timer!.cancel();
    const further = keys.filter((key) => !reservation.keys.has(key));
    // Waiting for further keys while holding some could deadlock, so release the whole reservation.
    if (further.some((key) => this.#queues.has(key))) {
      this.end(reservation);
      return undefined;
    }
    this.#enqueue(reservation, further);
    return reservation;
  }

  /** Returns true if a client holds or awaits a reservation of this key. */
  isTaken(key: string): boolean {
    return this.#queues.has(key);
  }

  /**
   * Waits until all the keys can be reserved together. Resolves with undefined after a timeout, or if there
   * are too many reservations. The caller then proceeds without one.
   * @throws ShiplogError `overloaded` if the wait times out behind a renewed reservation, whose long
   * transaction would fail if the write went ahead.
   */
  async take(keys: readonly string[]): Promise<KeyReservation | undefined> {
    if (this.#count >= RESERVATIONS_MAX) return undefined;
    const reservation: KeyReservation = { keys: new Set() };
    this.#count += 1;
    this.#enqueue(reservation, keys);
    if (this.#isFirst(reservation)) return reservation;
    return new Promise((resolve, reject) => {
      reservation.begin = () => resolve(reservation);
      reservation.timer = this.#environment.clock.setTimer(WAIT_MS_MAX, () => {
        const isBehindLongWork = keys.some((key) => this.#queues.get(key)![0]!.renewedMs !== undefined);
        this.end(reservation);
        if (!isBehindLongWork) return resolve(undefined);
        reject(expectedError('overloaded', 'nothing was written: a long transaction has the key; try again'));
      });
    });
  }

  /** Keeps the reservation for the client's next request. Returns the id for `resume`. */
  keep(reservation: KeyReservation, lengthMs: number): string {
    const id = randomId(this.#environment.random);
    this.#kept.set(id, reservation);
    this.#endAfter(id, reservation, lengthMs);
    return id;
  }

  /** Extends a reservation to `lengthMs` from now, unless it has expired or is past `RENEWED_MS_MAX`. */
  renew(id: string, lengthMs: number): void {
    const reservation = this.#kept.get(id);
    const nowMs = this.#environment.clock.monotonicMs();
    if (reservation === undefined || nowMs - (reservation.renewedMs ??= nowMs) > RENEWED_MS_MAX) return;
    reservation.timer!.cancel();
    this.#endAfter(id, reservation, lengthMs);
  }

  /** Passes the keys to the next waiting clients. A request must call either this or `keep`, exactly once. */
  end(reservation: KeyReservation): void {
    this.#count -= 1;
    for (const key of reservation.keys) {
      const queue = this.#queues.get(key)!;
      queue.splice(queue.indexOf(reservation), 1);
      const [next] = queue;
      if (next === undefined) this.#queues.delete(key);
      else if (next.begin !== undefined && this.#isFirst(next)) {
        next.timer!.cancel();
        next.begin();
        next.begin = undefined;
      }
    }
  }

  #endAfter(id: string, reservation: KeyReservation, lengthMs: number): void {
    reservation.timer = this.#environment.clock.setTimer(lengthMs, () => {
      this.#kept.delete(id);
      this.end(reservation);
    });
  }

  #enqueue(reservation: KeyReservation, keys: readonly string[]): void {
    for (const key of keys) {
      if (reservation.keys.has(key)) continue;
      reservation.keys.add(key);
      const queue = this.#queues.get(key);
      if (queue === undefined) this.#queues.set(key, [reservation]);
      else queue.push(reservation);
    }
  }

  #isFirst(reservation: KeyReservation): boolean {
    return reservation.keys.values().every((key) => this.#queues.get(key)![0] === reservation);
  }
}
