/**
 * Values too large to be left to the socket's buffer. A client that asks for many of them and never
 * reads would fill the memory otherwise: they are counted against a budget until they are sent.
 */
import { ShiplogError } from '../../base/errors.ts';
import { KIB } from '../../base/limits.ts';
import type { ByteRange } from '../../protocol/operation-codec.ts';
import type { PacedClock } from '../../env/time/paced-clock.ts';
import type { Client } from '../request/client.ts';
import type { BodyBudget, BodyReservation } from '../../base/body-budget.ts';
import { ClientGoneError } from '../request/request-chunks.ts';

/** From so many on. */
export const LARGE_ANSWER_BYTES = 64 * KIB;

/**
 * JSON of the largest value takes most of a second: who asks for many at once must not keep everybody waiting
 * for all of them.
 */
export async function untilTurn(client: Client, clock: PacedClock): Promise<void> {
  await new Promise<void>((resolve) => clock.inTurn(resolve));
  if (client.isGone) throw new ClientGoneError();
}

/**
 * In JSON, a character can take six bytes. Asked before it is made, which takes far longer.
 * @throws ShiplogError `overloaded`.
 */
export function checkRoomForJson({ usedBytes, bytesMax }: BodyBudget, length: number): void {
  if (usedBytes > 0 && usedBytes + JSON_BYTES_MAX * length > bytesMax) throw noRoom();
}

/**
 * @returns undefined for what is not large.
 * @throws ShiplogError `overloaded`.
 */
export function reserveIfLarge(budget: BodyBudget, { start, end }: ByteRange): BodyReservation | undefined {
  if (end - start < LARGE_ANSWER_BYTES) return undefined;
  const reservation = budget.open();
  if (!reservation.growTo(end - start)) throw noRoom();
  return reservation;
}

const JSON_BYTES_MAX = 6;

function noRoom(): ShiplogError {
  return new ShiplogError(
    'overloaded',
    'answers that their clients do not read fill the memory that is set aside for them; try again shortly',
    { retryAfterS: 1 },
  );
}
