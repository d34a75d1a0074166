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
 * Gives the request an event-loop turn of its own. Encoding a large value as JSON can take most of a second, so
 * many in one turn would stall other clients.
 */
export async function untilTurn(client: Client, clock: PacedClock): Promise<void> {
  await new Promise<void>((resolve) => clock.inTurn(resolve));
  if (client.isGone) throw new ClientGoneError();
}

/**
 * The value is not encoded yet, so this assumes the worst case: six bytes for each character.
 * @throws ShiplogError `overloaded` if the JSON might not fit in the budget.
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
