/** A cluster's log with real chains and chosen times, which a test puts into an archive piece by piece. */
import { ArchiveReader } from '../../lib/archive/archive-reader.ts';
import type { Catalog } from '../../lib/archive/catalog.ts';
import { encodeEpochObject } from '../../lib/archive/format/epoch-object.ts';
import { type EncodedObject, markName } from '../../lib/archive/format/object-names.ts';
import { encodeSnapshot } from '../../lib/archive/format/snapshot-encoder.ts';
import { loadCatalog } from '../../lib/archive/load-catalog.ts';
import { EpochHistory } from '../../lib/protocol/epoch-history.ts';
import type { Moment } from '../../lib/protocol/moment.ts';
import { encodeOperations, operationsOf } from '../../lib/protocol/operation-codec.ts';
import type { Batch, DataOperation, Operation } from '../../lib/protocol/operation.ts';
import { type KeyedRow, rowOf } from '../../lib/protocol/row.ts';
import type { Value } from '../../lib/protocol/value.ts';
import { encodeFrame, FRAME_HEADER_BYTES } from '../../lib/storage/wal/frame.ts';
import { testEpoch } from '../support/log-writer.ts';
import { MemoryObjectStore } from '../support/memory-object-store.ts';
import { encodeLogObject } from './encode-log-object.ts';

export const signal = new AbortController().signal;

/** Unless a test says otherwise, a frame's time is its first LSN in seconds. */
export class ArchivedLog {
  readonly store: MemoryObjectStore;
  readonly clusterId: string;
  batches: Batch[] = [];
  history = EpochHistory.EMPTY;

  /** Begins with epoch 1, whose record has LSN 1. */
  constructor(store = new MemoryObjectStore(), clusterId = 'c'.repeat(32)) {
    this.store = store;
    this.clusterId = clusterId;
    this.beginEpoch(1);
  }

  get lsn(): number {
    return this.batches.at(-1)?.lastLsn ?? 0;
  }

  /** Begins an epoch and archives its object. A failover cuts the log off after `afterLsn`. */
  beginEpoch(number: number, afterLsn = this.lsn, epoch = testEpoch(number)): void {
    this.batches = this.batches.filter(({ lastLsn }) => lastLsn <= afterLsn);
    const before = this.history.through(afterLsn);
    const parent = before.current ?? null;
    const parentEnd = { lsn: afterLsn, chain: this.#chainAt(afterLsn) };
    this.history = before.opened(epoch, parentEnd);
    const begin = parent === null ? 'first' : 'failover';
    this.write([{ kind: 'epoch-begin', begin, epoch, parent, parentEnd, acceptedLoss: 0 }]);
    this.#put(encodeEpochObject(this.clusterId, this.history));
  }

  write(operations: readonly Operation[], wallMs = (this.lsn + 1) * 1_000): void {
    const payload = encodeOperations(operations);
    const frame = { firstLsn: this.lsn + 1, epochNumber: this.history.current!.number, wallMs };
    const { chain } = encodeFrame(
      { ...frame, operationCount: operations.length, payloads: [payload] },
      Buffer.alloc(FRAME_HEADER_BYTES + payload.length),
      0,
      { chain: this.#chainAt(this.lsn), seed: 0 },
    );
    this.batches.push({ ...frame, lastLsn: this.lsn + operations.length, chain, payload });
  }

  /** Writes a frame for each LSN up to `lsn`. The frames overwrite seven keys in turn. */
  writeThrough(lsn: number, value = `epoch ${this.history.current!.number}`): void {
    while (this.lsn < lsn) this.write([put(`key-${this.lsn % 7}`, `${value}, after ${this.lsn}`)]);
  }

  /** Archives a log object, and returns its name. */
  putLog(firstLsn: number, lastLsn: number): string {
    const batches = this.batches.filter((each) => each.firstLsn >= firstLsn && each.lastLsn <= lastLsn);
    const content = { chainBefore: this.#chainAt(firstLsn - 1), batches };
    return this.#put(encodeLogObject(this.clusterId, this.history.epochAt(firstLsn)!, content));
  }

  /** Archives a snapshot with about two rows in a part. Returns the names of the parts and the manifest. */
  async putSnapshot(
    lsn: number,
    { wallMs = lsn * 1_000, rows = this.rowsAt(lsn), partBytes = 64 } = {},
  ): Promise<string[]> {
    const point = {
      clusterId: this.clusterId,
      history: this.history,
      lsn,
      chain: this.#chainAt(lsn),
      wallMs,
    };
    const names: string[] = [];
    for await (const object of encodeSnapshot(point, rows, { partBytes })) names.push(this.#put(object));
    return names;
  }

  putMark(lsn: number, wallMs: number): void {
    const name = markName(this.clusterId, { epoch: this.history.epochAt(lsn)!, lsn, wallMs });
    this.#put({ name, body: Buffer.alloc(0) });
  }

  /** Returns the table at an LSN, in the order of the keys' bytes. */
  rowsAt(lsn: number): KeyedRow[] {
    const rows = new Map<string, KeyedRow>();
    for (const [index, operation] of this.batches.flatMap(operationsOf).slice(0, lsn).entries()) {
      if (operation.kind === 'put') rows.set(operation.key, rowOf(operation, index + 1));
      if (operation.kind === 'renew') {
        const { value } = rows.get(operation.key)!;
        rows.set(operation.key, rowOf({ ...operation, kind: 'put', value }, index + 1));
      }
      if (operation.kind === 'delete') rows.delete(operation.key);
    }
    return [...rows.values()].sort((one, other) => Buffer.from(one.key).compare(Buffer.from(other.key)));
  }

  position(lsn: number): Moment {
    return { kind: 'position', position: this.history.positionOf(lsn) };
  }

  catalog(): Promise<Catalog> {
    return loadCatalog(this.store, this.clusterId, { signal });
  }

  async reader(): Promise<ArchiveReader> {
    return new ArchiveReader({ store: this.store, catalog: await this.catalog(), signal });
  }

  /** Flips a bit in the middle of an object. */
  damage(name: string): void {
    const body = this.store.objects.get(name)!;
    body[body.length >> 1]! ^= 1;
  }

  #chainAt(lsn: number): number {
    return this.batches.findLast(({ lastLsn }) => lastLsn === lsn)?.chain ?? 0;
  }

  #put({ name, body }: EncodedObject): string {
    this.store.objects.set(name, body);
    return name;
  }
}

export function put(key: string, value: Value, expiresAtMs?: number): DataOperation {
  return { kind: 'put', key, value, ...(expiresAtMs !== undefined && { expiresAtMs }) };
}

export function time(wallMs: number): Moment {
  return { kind: 'time', wallMs };
}

export async function collect<Item>(items: AsyncIterable<Item>): Promise<Item[]> {
  const all: Item[] = [];
  for await (const item of items) all.push(item);
  return all;
}

/** Returns `code: message` of the error that a promise rejects with. */
export async function failureOf(work: Promise<unknown>): Promise<string> {
  const error = await work.then(
    () => ({ code: 'none', message: 'the call succeeded' }),
    (thrown: unknown) => thrown as Error & { code?: string },
  );
  return `${error.code}: ${error.message}`;
}
