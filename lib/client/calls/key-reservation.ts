/**
 * Asks for a key reservation with a conditional batch, and reads the one that the primary grants if a
 * condition fails.
 */
import {
  RESERVATION_HEADER,
  type ReservationDocument,
  type ReservationRequest,
  formatReservationRequest,
} from '../../protocol/reservation-document.ts';
import type { ReadValue } from '../call-types.ts';
import type { PreconditionFailed } from '../errors.ts';
import { bytesIn } from './bytes.ts';
import type { Call } from './calls.ts';

export interface GrantedReservation {
  readonly id: string;
  /** The key whose condition has failed. */
  readonly key: string;
  /** The rows that came with the reservation. A missing key maps to undefined. */
  readonly rows: ReadonlyMap<string, ReadValue<Uint8Array> | undefined>;
}

export function withReservation<Result>(batch: Call<Result>, reservation: ReservationRequest): Call<Result> {
  return {
    ...batch,
    headers: { ...batch.headers, [RESERVATION_HEADER]: formatReservationRequest(reservation) },
  };
}

/** Returns undefined if the node has granted no turn. */
export function reservationIn({ extra }: PreconditionFailed): GrantedReservation | undefined {
  const reservation = extra['turn'] as ReservationDocument | undefined;
  if (reservation === undefined) return undefined;
  const rows = new Map<string, ReadValue<Uint8Array> | undefined>();
  for (const row of reservation.rows ?? []) {
    if (row.value === null) rows.set(row.key, undefined);
    else {
      rows.set(row.key, {
        value: bytesIn(row)!,
        position: row.position,
        ...(row.expires && { expires: row.expires }),
      });
    }
  }
  return { id: reservation.id, key: extra['key'] as string, rows };
}
