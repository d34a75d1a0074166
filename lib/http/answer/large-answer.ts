/**
 * Counts large responses against a memory budget until they are sent. Otherwise a client that requests many
 * large values and never reads them could exhaust the node's memory.
 */
import { ShiplogError } from '../../base/errors.ts';
import { KIB } from '../../base/limits.ts';
import type { ByteRange } from '../../protocol/operation-codec.ts';
import type { PacedClock } from '../../env/time/paced-clock.ts';
import type { Client } from '../access/client.ts';
import type { BodyBudget, BodyReservation } from '../../base/body-budget.ts';
import { ClientGoneError } from '../request/request-chunks.ts';

/** A response body of at least this size counts as large. */
export const LARGE_ANSWER_BYTES = 64 * KIB;

/**
 * Waits until the request gets an event-loop turn to itself. Call this before encoding a large value as JSON,
 * which can take most of a second. If many requests did that in one turn, other clients would stall.
 */
export async function untilTurn(client: Client, clock: PacedClock): Promise<void> {
  await new Promise<void>((resolve) => clock.inTurn(resolve));
  if (client.isGone) throw new ClientGoneError();
}

/**
 * Refuses a request if its JSON response might not fit in the memory budget for large responses. The value is
 * not encoded yet, so its size as JSON is unknown. The check assumes the worst case: six bytes for each
 * character, as in a `\u` escape.
 * @throws ShiplogError `overloaded`.
 */
export function checkJsonBudget({ usedBytes, bytesMax }: BodyBudget, length: number): void {
  if (usedBytes > 0 && usedBytes + JSON_BYTES_MAX * length > bytesMax) throw overBudget();
}

/**
 * Reserves memory for a large body, and returns undefined for a small one.
 * @throws ShiplogError `overloaded`.
 */
export function reserveIfLarge(budget: BodyBudget, { start, end }: ByteRange): BodyReservation | undefined {
  if (end - start < LARGE_ANSWER_BYTES) return undefined;
  const reservation = budget.open();
  if (!reservation.growTo(end - start)) throw overBudget();
  return reservation;
}

const JSON_BYTES_MAX = 6;

function overBudget(): ShiplogError {
  return new ShiplogError(
    'overloaded',
    'the memory for large responses is full, because clients read them too slowly; try again shortly',
    { retryAfterS: 1 },
  );
}
