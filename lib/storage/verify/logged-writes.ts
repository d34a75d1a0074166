/**
 * The last write of each key in a log, as far as a table has applied it.
 *
 * A key is known only by its hash, in an entry of fixed size. With strings in a `Map`, the keys of a long log would
 * take four times the memory.
 */
import { hash } from 'node:crypto';
import { decodeOperations } from '../../protocol/operation-codec.ts';
import type { Operation, PutOperation, RenewOperation } from '../../protocol/operation.ts';
import type { Value } from '../../protocol/value.ts';
import type { FrameRecord } from '../wal/segment-reader.ts';

export interface LoggedWritesOptions {
  readonly appliedLsn: number;
  readonly comparesValues: boolean;
  /** The default is all keys. */
  readonly isWanted?: (key: string) => boolean;
}

export interface LastWrite {
  readonly lsn: number;
  readonly expiresAtMs: number | null;
  readonly isDelete: boolean;
  /** Undefined for a delete, or if values are not compared. */
  readonly valueHash: number | undefined;
}

/** Six bytes of a value's SHA-256 fit into a JavaScript number, and rarely collide. */
const VALUE_HASH_BYTES = 6;
/** Among ten million keys, two have the same hash with a probability below one in a billion. */
const KEY_HASH_BYTES = 10;
const LSN_BYTES = 6;
/** The offsets in an entry, which begins with the key's hash. */
const ENTRY = { valueHash: 10, expiresAtMs: 16, lsn: 24, state: 30, bytes: 31 };
const STATE = { put: 0, delete: 1, taken: 2 };
const NEVER = -1;
const CHUNK_ENTRIES = 16_384;
const LOAD_FACTOR_MAX = 3 / 4;

export class LoggedWrites {
  readonly #options: LoggedWritesOptions;
  readonly #chunks: Buffer[] = [];
  /** A hash table with linear probing. Each slot holds the number of an entry, counted from 1, or 0. */
  #slots = new Uint32Array(1_024);
  #keyCount = 0;

  constructor(options: LoggedWritesOptions) {
    this.#options = options;
  }

  get keyCount(): number {
    return this.#keyCount;
  }

  /** The frames must come in the log's order. */
  add({ header, payload }: FrameRecord): void {
    const { appliedLsn, comparesValues, isWanted } = this.#options;
    if (header.firstLsn > appliedLsn) return;
    for (const [index, operation] of decodeOperations(payload, header.operationCount).entries()) {
      if (!isWrite(operation) || isWanted?.(operation.key) === false) continue;
      const entry = this.#entryFor(hash('sha256', operation.key, 'buffer'));
      entry.writeUIntBE(header.firstLsn + index, ENTRY.lsn, LSN_BYTES);
      entry[ENTRY.state] = operation.kind === 'delete' ? STATE.delete : STATE.put;
      if (operation.kind === 'delete') continue;
      entry.writeDoubleBE(operation.expiresAtMs ?? NEVER, ENTRY.expiresAtMs);
      if (comparesValues) entry.writeUIntBE(hashOfWritten(operation), ENTRY.valueHash, VALUE_HASH_BYTES);
    }
  }

  /** Returns the key's last write, but only once. */
  take(key: string): LastWrite | undefined {
    const number = this.#slots[this.#slotOf(hash('sha256', key, 'buffer'))]!;
    const entry = number === 0 ? undefined : this.#entryAt(number);
    if (entry === undefined || entry[ENTRY.state] === STATE.taken) return undefined;
    const isDelete = entry[ENTRY.state] === STATE.delete;
    const expiresAtMs = isDelete ? NEVER : entry.readDoubleBE(ENTRY.expiresAtMs);
    const hasValue = !isDelete && this.#options.comparesValues;
    entry[ENTRY.state] = STATE.taken;
    return {
      lsn: entry.readUIntBE(ENTRY.lsn, LSN_BYTES),
      expiresAtMs: expiresAtMs === NEVER ? null : expiresAtMs,
      isDelete,
      valueHash: hasValue ? entry.readUIntBE(ENTRY.valueHash, VALUE_HASH_BYTES) : undefined,
    };
  }

  /** Counts the writes that have not been taken. */
  countRest(): { readonly putCount: number; readonly deleteCount: number } {
    const counts = { putCount: 0, deleteCount: 0 };
    for (let number = 1; number <= this.#keyCount; number += 1) {
      const state = this.#entryAt(number)[ENTRY.state];
      if (state === STATE.put) counts.putCount += 1;
      if (state === STATE.delete) counts.deleteCount += 1;
    }
    return counts;
  }

  /** Returns the key's entry, and adds one if need be. */
  #entryFor(keyHash: Buffer): Buffer {
    if (this.#keyCount >= LOAD_FACTOR_MAX * this.#slots.length) this.#grow();
    const slot = this.#slotOf(keyHash);
    if (this.#slots[slot] === 0) {
      if (this.#keyCount % CHUNK_ENTRIES === 0) this.#chunks.push(Buffer.alloc(CHUNK_ENTRIES * ENTRY.bytes));
      this.#slots[slot] = this.#keyCount += 1;
    }
    const entry = this.#entryAt(this.#slots[slot]!);
    keyHash.copy(entry, 0, 0, KEY_HASH_BYTES);
    return entry;
  }

  /** Returns the slot that holds the key, or else the empty one in which it belongs. */
  #slotOf(keyHash: Buffer): number {
    const mask = this.#slots.length - 1;
    for (let slot = keyHash.readUInt32BE(0) & mask; ; slot = (slot + 1) & mask) {
      const number = this.#slots[slot]!;
      if (number === 0) return slot;
      const chunk = this.#chunkOf(number);
      const offset = offsetOf(number);
      let at = 0;
      while (at < KEY_HASH_BYTES && chunk[offset + at] === keyHash[at]) at += 1;
      if (at === KEY_HASH_BYTES) return slot;
    }
  }

  #grow(): void {
    this.#slots = new Uint32Array(2 * this.#slots.length);
    for (let number = 1; number <= this.#keyCount; number += 1) {
      this.#slots[this.#slotOf(this.#entryAt(number))] = number;
    }
  }

  #entryAt(number: number): Buffer {
    return this.#chunkOf(number).subarray(offsetOf(number), offsetOf(number) + ENTRY.bytes);
  }

  #chunkOf(number: number): Buffer {
    return this.#chunks[Math.floor((number - 1) / CHUNK_ENTRIES)]!;
  }
}

function offsetOf(entryNumber: number): number {
  return ((entryNumber - 1) % CHUNK_ENTRIES) * ENTRY.bytes;
}

export function isWrite(
  operation: Operation,
): operation is Extract<Operation, { kind: 'put' | 'renew' | 'delete' }> {
  return operation.kind === 'put' || operation.kind === 'renew' || operation.kind === 'delete';
}

export function hashOf(value: Value): number {
  return hash('sha256', value, 'buffer').readUIntBE(0, VALUE_HASH_BYTES);
}

function hashOfWritten(operation: PutOperation | RenewOperation): number {
  if (operation.kind === 'put') return hashOf(operation.value);
  return Buffer.from(operation.valueHash, 'hex').readUIntBE(0, VALUE_HASH_BYTES);
}
