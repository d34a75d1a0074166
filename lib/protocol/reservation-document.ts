/**
 * How a batch asks for a key reservation, and how a `412` response grants it. On the wire, a key reservation
 * is called a "turn". See lib/write/locks/README.md.
 */
import type { ValueDocument } from './value.ts';

export const RESERVATION_HEADER = 'shiplog-turn';

/** The primary keeps keys reserved for at most this long, unless the client renews the reservation. */
export const RESERVATION_MS_MAX = 1_000;
/**
 * The shortest reservation that a client asks for. It covers a round trip and a quick computation on a busy
 * machine.
 */
const RESERVATION_MS_MIN = 50;

export interface ReservationRequest {
  /** How long the keys stay reserved between the response and the client's next batch. 0 releases them. */
  readonly lengthMs: number;
  /** The id of the reservation that the previous response granted. */
  readonly id?: string | undefined;
  /** If set, the batch only extends the reservation to `lengthMs` from now. */
  readonly isRenewal?: true;
}

/** A granted key reservation, which a `412` response carries in its member "turn". */
export interface ReservationDocument {
  readonly id: string;
  /** The current row of each key that has a condition. Omitted if the rows are too many or too large. */
  readonly rows?: readonly ReservationRow[];
}

/** This is a row as `/mget?bytes=base64` shows it. */
export type ReservationRow = { readonly key: string } & (
  | { readonly value: null }
  | (ValueDocument & { readonly position: string; readonly expires?: string })
);

/**
 * Returns how long to reserve keys if the client's last computation took `workedMs`, with a margin for a
 * slower one.
 */
export function reservationLengthFor(workedMs: number): number {
  return Math.min(
    RESERVATION_MS_MAX,
    RESERVATION_MS_MIN * Math.ceil((1 + 4 * workedMs) / RESERVATION_MS_MIN),
  );
}

export function formatReservationRequest({ lengthMs, id, isRenewal }: ReservationRequest): string {
  return id === undefined ? `${lengthMs}ms` : `${lengthMs}ms; id=${id}${isRenewal ? '; renew' : ''}`;
}

/** Returns undefined if the text is malformed. */
export function parseReservationRequest(text: string): ReservationRequest | undefined {
  const [, length, id, renew] = /^(\d{1,9})ms(?:; ?id=(\w{1,64})(; ?renew)?)?$/.exec(text) ?? [];
  if (length === undefined) return undefined;
  return {
    lengthMs: Math.min(Number(length), RESERVATION_MS_MAX),
    id,
    ...(renew !== undefined && { isRenewal: true }),
  };
}
