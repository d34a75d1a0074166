/**
 * Asks for a key reservation with a conditional batch. If a condition fails, the primary can reserve the keys
 * for the client's retry, and this module reads that reservation from the response.
 */
import {
  TURN_HEADER,
  type TurnDocument,
  type TurnRequest,
  formatTurnRequest,
} from '../../protocol/turn-document.ts';
import type { ReadValue } from '../call-types.ts';
import type { PreconditionFailed } from '../errors.ts';
import { bytesIn } from './bytes.ts';
import type { Call } from './calls.ts';

export interface GrantedTurn {
  readonly id: string;
  /** The key whose condition has failed. */
  readonly key: string;
  /**
   * The rows that the primary sent with the key reservation, by their keys. A missing key maps to undefined.
   */
  readonly rows: ReadonlyMap<string, ReadValue<Uint8Array> | undefined>;
}

export function askingForTurn<Result>(batch: Call<Result>, turn: TurnRequest): Call<Result> {
  return { ...batch, headers: { ...batch.headers, [TURN_HEADER]: formatTurnRequest(turn) } };
}

/** Returns undefined if the node has granted no turn, as those of release 0.31 and earlier never do. */
export function turnIn({ extra }: PreconditionFailed): GrantedTurn | undefined {
  const turn = extra['turn'] as TurnDocument | undefined;
  if (turn === undefined) return undefined;
  const rows = new Map<string, ReadValue<Uint8Array> | undefined>();
  for (const row of turn.rows ?? []) {
    if (row.value === null) rows.set(row.key, undefined);
    else {
      rows.set(row.key, {
        value: bytesIn(row)!,
        position: row.position,
        ...(row.expires && { expires: row.expires }),
      });
    }
  }
  return { id: turn.id, key: extra['key'] as string, rows };
}
