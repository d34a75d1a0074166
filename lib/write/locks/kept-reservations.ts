import type { Environment } from '../../env/environment.ts';
import { randomId } from '../../env/random.ts';
import type { Timer } from '../../env/time/clock.ts';
import type { KeyReservation } from './lock-table.ts';

/** How long a client can keep renewing a reservation. */
const RENEWED_MS_MAX = 30_000;

/** Keeps a key reservation between two requests of its client, under an id and for a limited time. */
export class KeptReservations {
  readonly #environment: Pick<Environment, 'clock' | 'random'>;
  readonly #kept = new Map<string, { readonly reservation: KeyReservation; readonly timer: Timer }>();

  constructor(environment: Pick<Environment, 'clock' | 'random'>) {
    this.#environment = environment;
  }

  /** Ends the reservation after `lengthMs`, unless it is resumed. Returns its id. */
  keep(reservation: KeyReservation, lengthMs: number, id = randomId(this.#environment.random)): string {
    const timer = this.#environment.clock.setTimer(lengthMs, () => this.resume(id)?.end());
    this.#kept.set(id, { reservation, timer });
    return id;
  }

  /** Hands the reservation to the caller, who has to end it. Returns undefined if it has expired. */
  resume(id: string): KeyReservation | undefined {
    const kept = this.#kept.get(id);
    this.#kept.delete(id);
    kept?.timer.cancel();
    return kept?.reservation;
  }

  /** Extends a reservation to `lengthMs` from now, unless it has expired or is past `RENEWED_MS_MAX`. */
  renew(id: string, lengthMs: number): void {
    const reservation = this.#kept.get(id)?.reservation;
    const nowMs = this.#environment.clock.monotonicMs();
    if (reservation === undefined || nowMs - (reservation.renewedMs ??= nowMs) > RENEWED_MS_MAX) return;
    this.keep(this.resume(id)!, lengthMs, id);
  }
}
