/**
 * Executes conditional batches that ask for a key reservation. If a condition fails, the client gets the
 * current rows, and the keys stay reserved for its retry. See lib/write/locks/README.md.
 */
import { MIB } from '../base/limits.ts';
import { formatPosition } from '../protocol/position.ts';
import { formatDeadline } from '../protocol/row.ts';
import { type ReservationRequest, type ReservationRow } from '../protocol/reservation-document.ts';
import { valueDocumentOf } from '../protocol/value.ts';
import { KeptReservations } from '../write/locks/kept-reservations.ts';
import type { ReadResult } from './read-api.ts';
import type { ReadService } from './read-service.ts';
import type { Batch, BatchResult, BatchWrite, WriteCondition } from './write-api.ts';
import { Component } from '../cluster/component.ts';
import type { ServiceState } from './service-state.ts';

/** @param onWritten is called when the batch is synced on this node, before the replicas have confirmed it. */
type ExecuteBatch = (writes: readonly BatchWrite[], onWritten?: () => void) => Promise<BatchResult>;

/**
 * Limits on the current rows that are sent with a key reservation. Above them, the client reads the rows
 * itself.
 */
const ROWS_MAX = 256;
const ROW_BYTES_MAX = MIB;

export class ReservingBatches extends Component<ServiceState> {
  readonly #reads: Pick<ReadService, 'read'>;
  readonly #kept: KeptReservations;

  constructor(shared: ServiceState, reads: Pick<ReadService, 'read'>) {
    super(shared);
    this.#reads = reads;
    this.#kept = new KeptReservations(shared.environment);
  }

  async execute(
    writes: readonly BatchWrite[],
    { id, lengthMs, isRenewal }: ReservationRequest,
    caller: Batch['caller'],
    execute: ExecuteBatch,
  ): Promise<BatchResult> {
    if (isRenewal) {
      this.#kept.renew(id!, lengthMs);
      return execute(writes);
    }
    const resumed = id === undefined ? undefined : this.#kept.resume(id);
    if (lengthMs === 0) {
      resumed?.end();
      return execute(writes);
    }
    const { keys, conditionalKeys } = keysOf(writes);
    const retry = resumed?.extend(keys) === true ? execute(writes) : undefined;
    // The retry is queued for commit, so the next client can't overtake it.
    resumed?.end();
    let result = retry && (await retry);
    if (result?.outcome === 'written') return result;
    let reservation = await this.shared.generation.current?.locks.reserve(keys);
    const endReservation = (): void => {
      reservation?.end();
      reservation = undefined;
    };
    try {
      result ??= await execute(writes, endReservation);
      if (result.outcome === 'written' || reservation === undefined) return result;
      const rows = await this.#rowsOf(new Set(conditionalKeys));
      if (caller?.isGone === true) return result;
      const keptId = this.#kept.keep(reservation, lengthMs);
      reservation = undefined;
      return { ...result, keyReservation: { id: keptId, ...(rows && { rows }) } };
    } finally {
      endReservation();
    }
  }

  async #rowsOf(keys: ReadonlySet<string>): Promise<readonly ReservationRow[] | undefined> {
    if (keys.size > ROWS_MAX) return undefined;
    const rows = new Map<string, ReadResult | undefined>();
    let bytes = 0;
    for (const key of keys) {
      const row = this.#reads.read(key);
      bytes += row?.value.length ?? 0;
      if (bytes > ROW_BYTES_MAX) return undefined;
      rows.set(key, row);
    }
    for (const [key, row] of rows) await this.shared.step.untilEverywhere(row?.position.lsn, key);
    return Array.from(rows, ([key, row]) => documentOf(key, row));
  }
}

/**
 * Returns true if the condition can never hold again once it has failed. That is so if it requires a specific
 * version (log position) of the key, because versions never repeat.
 */
export function failsForGood({ ifMatch }: WriteCondition): boolean {
  return typeof ifMatch === 'object';
}

/**
 * Returns the keys to reserve for a batch, and the keys whose current rows the client gets after a conflict.
 */
function keysOf(writes: readonly BatchWrite[]): {
  readonly keys: readonly string[];
  readonly conditionalKeys: readonly string[];
} {
  const isCheck = ({ operation }: BatchWrite): boolean => operation.kind === 'check';
  const keyOf = ({ operation }: BatchWrite): string => operation.key;
  const conditional = writes.filter(
    ({ condition }) => (condition.ifMatch ?? condition.ifNoneMatch ?? condition.ifAbsentSince) !== undefined,
  );
  const conditionalKeys = conditional.map(keyOf);
  const onlyChecks = writes.every(isCheck);
  // A batch that writes does not reserve the keys that it only checks. Otherwise all batches that check one
  // shared key, such as a setting, would wait for each other.
  const keys = onlyChecks ? conditionalKeys : conditional.filter((write) => !isCheck(write)).map(keyOf);
  return { keys, conditionalKeys };
}

function documentOf(key: string, row: ReadResult | undefined): ReservationRow {
  if (row === undefined) return { key, value: null };
  const { value, position, expiresAtMs } = row;
  const expires = expiresAtMs == null ? undefined : formatDeadline(expiresAtMs);
  return { key, ...valueDocumentOf(value), position: formatPosition(position), ...(expires && { expires }) };
}
