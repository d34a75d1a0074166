/**
 * Makes batches as a log would hand them out: LSNs without gaps, a chain, epochs. Keeps the table
 * that they fold to, so that a test can compare.
 */
import { crc32 } from 'node:zlib';
import { EpochHistory, type EpochRef } from '../../lib/protocol/epoch-history.ts';
import type { IdempotencyOperation, Batch, DataOperation, Operation } from '../../lib/protocol/operation.ts';
import { encodeOperations, operationsOf } from '../../lib/protocol/operation-codec.ts';
import { type KeyedRow, type StoredRow, rowOf } from '../../lib/protocol/row.ts';
import type { Value } from '../../lib/protocol/value.ts';

export class LogWriter {
  readonly batches: Batch[] = [];
  lsn = 0;
  chain = 0;
  history = EpochHistory.EMPTY;

  /** Opens an epoch with an id made of its number, e.g. `0001…`. */
  beginEpoch(number: number): Batch {
    const epoch = testEpoch(number);
    const parent = this.history.current;
    const parentEnd = { lsn: this.lsn, chain: this.chain };
    this.history = this.history.opened(epoch, parentEnd);
    return this.#append([
      {
        kind: 'epoch-begin',
        begin: parent === undefined ? 'first' : 'failover',
        epoch,
        parent: parent === undefined ? null : { number: parent.number, id: parent.id },
        parentEnd,
        acceptedLoss: parent === undefined ? null : 0,
      },
    ]);
  }

  write(...operations: readonly (DataOperation | IdempotencyOperation)[]): Batch {
    return this.#append(operations);
  }

  /** The table after all operations through `throughLsn`. */
  fold(throughLsn = this.lsn): Map<string, StoredRow> {
    const table = new Map<string, StoredRow>();
    for (const batch of this.batches) {
      for (const [index, operation] of operationsOf(batch).entries()) {
        const lsn = batch.firstLsn + index;
        if (lsn > throughLsn) return table;
        if (operation.kind === 'put') table.set(operation.key, storedOf(rowOf(operation, lsn)));
        if (operation.kind === 'delete') table.delete(operation.key);
      }
    }
    return table;
  }

  #append(operations: readonly Operation[]): Batch {
    const batch: Batch = {
      firstLsn: this.lsn + 1,
      lastLsn: this.lsn + operations.length,
      epochNumber: this.history.current?.number ?? 0,
      wallMs: 1_700_000_000_000 + this.lsn,
      chain: crc32(JSON.stringify(operations), this.chain),
      payload: encodeOperations(operations),
    };
    this.lsn = batch.lastLsn;
    this.chain = batch.chain;
    this.batches.push(batch);
    return batch;
  }
}

export function testEpoch(number: number): EpochRef {
  return { number, id: number.toString(16).padStart(4, '0').padEnd(32, '0') };
}

export function put(key: string, value: Value, expiresAtMs?: number): DataOperation {
  return { kind: 'put', key, value, ...(expiresAtMs !== undefined && { expiresAtMs }) };
}

/** As a store gives it. */
export function row(value: Value, lsn: number, expiresAtMs: number | null = null): StoredRow {
  return { value, lsn, expiresAtMs };
}

/** Without its key, under which it stands in a Map. */
export function storedOf({ value, lsn, expiresAtMs }: KeyedRow): StoredRow {
  return { value, lsn, expiresAtMs };
}

export function del(key: string): DataOperation {
  return { kind: 'delete', key };
}

/** The answer to a request whose id and fingerprint are made of one digit each. */
export function answer(id: string, outcome = '', fingerprint = '0'): IdempotencyOperation {
  return { kind: 'answer', requestId: id.repeat(32), fingerprint: fingerprint.repeat(16), outcome };
}
