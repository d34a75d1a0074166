/**
 * A buffer of operations that the store has not applied yet. Reads can already see these operations. The
 * store applies them in one transaction, and then the whole buffer is cleared.
 *
 * - `bytes` holds the payloads of the batches, back to back, in log format.
 * - `slots` is a hash index that finds the last operation for a key or a request id. Each slot holds:
 *   - the hash
 *   - (the operation's offset in `bytes`) + 1, or 0 if the slot is free
 *   - the operation's LSN, counted from the first LSN in the buffer
 *
 * A `Map` of rows would be simpler, but costly for the garbage collector. It would create 50,000 objects a
 * second, each living just long enough to be copied into V8's old generation.
 */
import type { IdempotencyRecord } from '../../../protocol/idempotency-record.ts';
import { KIB } from '../../../base/limits.ts';
import type { Batch } from '../../../protocol/operation.ts';
import { OperationCursor, decodeIdempotencyRecord } from '../../../protocol/operation-codec.ts';
import type { StoredRow } from '../../../protocol/row.ts';
import { BUFFER_BYTES } from '../apply-plan.ts';
import { DeadlineHeap } from '../expiry/deadline-heap.ts';
import { hashOfKey, isSameKey } from '../key-hash.ts';
import { type KeySearch, PendingKeys } from './pending-keys.ts';
import { RequestIdBitmap } from './request-id-bitmap.ts';
import type { DueKey } from '../store.ts';

const SLOT_WORDS = 3;
const HASH = 0;
const REFERENCE = 1;
const LSN = 2;
const SLOTS_AT_FIRST = 1024;
const BYTES_AT_FIRST = 64 * KIB;
/** A buffer doubles only up to this size, which holds `BUFFER_BYTES` and the batch that goes beyond them. */
const FULL_BYTES = BUFFER_BYTES + 512 * KIB;
/**
 * The bitmap rejects most unknown request ids faster than the hash index, because it fits into the CPU cache.
 */
const ID_BITMAP_BYTES = 32 * KIB;

/** A put that expires later than this will be in the store by then. */
const NEAR_DEADLINE_MS = 60_000;

interface PendingBatch {
  readonly batch: Omit<Batch, 'payload'>;
  readonly start: number;
  readonly end: number;
}

/** A key's last put or delete in one buffer. */
export interface PendingWrite {
  readonly key: string;
  readonly lsn: number;
  /** This is valid only until the search goes on. */
  readonly operation: OperationCursor;
  /** The search has already yielded the keys of all writes after this LSN. */
  readonly unsearchedLsn: number;
}

export class PendingRows {
  #bytes = Buffer.allocUnsafeSlow(BYTES_AT_FIRST);
  #length = 0;
  #slots = new Uint32Array(SLOTS_AT_FIRST * SLOT_WORDS);
  #usedSlots = 0;
  /** Allocated with the buffer's first idempotency record. */
  #idBitmap: RequestIdBitmap | undefined;
  #keys: PendingKeys | undefined;
  /** The offsets of the puts that expire soon, among the first `scannedBytes`. Only `takeExpired` builds this. */
  #deadlines: { readonly heap: DeadlineHeap; scannedBytes: number } | undefined;
  #batches: PendingBatch[] = [];
  /** How many of `#batches` the store has applied. */
  #appliedCount = 0;
  #operationCount = 0;
  readonly #found: OperationCursor = new OperationCursor(this.#bytes);

  get isEmpty(): boolean {
    return this.#batches.length === 0;
  }

  get isPartlyApplied(): boolean {
    return this.#appliedCount > 0;
  }

  get operationCount(): number {
    return this.#operationCount;
  }

  get payloadBytes(): number {
    return this.#length;
  }

  /** The memory that this object has allocated. */
  get sizeBytes(): number {
    return this.#bytes.length + this.#slots.byteLength;
  }

  /** The batches that the store has not applied yet, in order. Their payloads are valid until `clear`. */
  get unapplied(): Batch[] {
    return this.#batches
      .slice(this.#appliedCount)
      .map(({ batch, start, end }) => ({ ...batch, payload: this.#bytes.subarray(start, end) }));
  }

  /**
   * Records that the store has applied the log through `lsn`.
   * @returns whether all batches are applied now.
   */
  noteApplied(lsn: number): boolean {
    this.#appliedCount = this.#batches.findLastIndex(({ batch }) => batch.lastLsn <= lsn) + 1;
    return this.#appliedCount === this.#batches.length;
  }

  /**
   * Stores a copy of the batch, and calls `onOperation` for each put, delete and idempotency record in it.
   * The callback must not keep its `bytes` or `operation` arguments.
   */
  add(
    batch: Batch,
    onOperation: (bytes: Buffer, operation: OperationCursor, hash: number, lsn: number) => void,
  ): void {
    const start = this.#length;
    const operation = this.#copy(batch.payload);
    this.#noteBatch(batch, start);
    for (let lsn = batch.firstLsn; operation.next(); lsn += 1) {
      if (!operation.isData && !operation.isIdempotencyRecord) continue;
      onOperation(this.#bytes, operation, this.#index(operation, lsn - this.#firstLsn), lsn);
    }
  }

  /**
   * Fills an empty buffer with a payload whose LSNs are not known yet. It yields after each operation, so that the
   * caller can pause. Call `adopt` before the first lookup.
   */
  *indexAhead(payload: Buffer): Generator<OperationCursor, void> {
    const operation = this.#copy(payload);
    for (let lsnOffset = 0; operation.next(); lsnOffset += 1) {
      if (operation.isData || operation.isIdempotencyRecord) this.#index(operation, lsnOffset);
      yield operation;
    }
  }

  /** Completes `indexAhead`. Returns false if the batch has another payload. */
  adopt(batch: Batch): boolean {
    const isSame = this.isEmpty && batch.payload.equals(this.#bytes.subarray(0, this.#length));
    if (isSame) this.#noteBatch(batch, 0);
    return isSame;
  }

  /** @returns the key's row, null if the key is deleted, or undefined if no pending operation affects it. */
  get(source: Uint8Array, start: number, end: number, hash: number): StoredRow | null | undefined {
    if (this.#usedSlots === 0) return undefined;
    const slot = this.#slotOf(source, start, end, hash, false);
    if (this.#slots[slot + REFERENCE] === 0) return undefined;
    const { isPut, expiresAtMs } = this.#found;
    return isPut
      ? {
          value: this.#found.readValue(),
          lsn: this.#firstLsn + this.#slots[slot + LSN]!,
          expiresAtMs,
        }
      : null;
  }

  /** Returns the LSN of the last pending operation on the key, or undefined if there is none. */
  lsnOf(source: Uint8Array, start: number, end: number, hash: number): number | undefined {
    if (this.#usedSlots === 0) return undefined;
    const slot = this.#slotOf(source, start, end, hash, false);
    return this.#slots[slot + REFERENCE] === 0 ? undefined : this.#firstLsn + this.#slots[slot + LSN]!;
  }

  /** Yields the last write of each key within the bounds, unless it is at or before `afterLsn`. A key may come repeatedly. */
  *within(search: KeySearch, afterLsn: number): Generator<PendingWrite, void> {
    const bytes = this.#bytes.subarray(0, this.#length);
    this.#keys ??= new PendingKeys();
    for (const { start, end, unsearchedCount } of this.#keys.within(bytes, search)) {
      const unsearchedLsn = this.#firstLsn + unsearchedCount - 1;
      if (unsearchedLsn <= afterLsn) return;
      const lsn = this.lsnOf(bytes, start, end, hashOfKey(bytes, start, end))!;
      if (lsn <= afterLsn) continue;
      yield { key: bytes.toString('utf8', start, end), lsn, operation: this.#found, unsearchedLsn };
    }
  }

  /** Returns up to `countMax` puts that have expired and are their key's last write here. It returns each only once. */
  takeExpired(nowMs: number, countMax: number): readonly (DueKey & { readonly lsn: number })[] {
    const bytes = this.#bytes;
    const { heap, scannedBytes } = (this.#deadlines ??= { heap: new DeadlineHeap(), scannedBytes: 0 });
    const operation = new OperationCursor(bytes, scannedBytes, this.#length);
    while (operation.next()) {
      const atMs = operation.isPut ? (operation.expiresAtMs ?? Infinity) : Infinity;
      if (atMs <= nowMs + NEAR_DEADLINE_MS) heap.push(atMs, operation.start);
    }
    this.#deadlines.scannedBytes = this.#length;
    const expired = [];
    while (expired.length < countMax && heap.earliestMs <= nowMs) {
      operation.goTo(heap.pop());
      const { start, keyStart, valueStart, expiresAtMs } = operation;
      const lsn = this.lsnOf(bytes, keyStart, valueStart, hashOfKey(bytes, keyStart, valueStart))!;
      if (this.#found.start !== start) continue;
      expired.push({ key: bytes.toString('utf8', keyStart, valueStart), expiresAtMs: expiresAtMs!, lsn });
    }
    return expired;
  }

  /** @param requestId 16 bytes. */
  idempotencyRecordOf(requestId: Buffer): IdempotencyRecord | undefined {
    if (this.#idBitmap?.mayHave(requestId) !== true) return undefined;
    const slot = this.#slotOf(
      requestId,
      0,
      requestId.length,
      hashOfKey(requestId, 0, requestId.length),
      true,
    );
    if (this.#slots[slot + REFERENCE] === 0) return undefined;
    const { fingerprint, outcome } = decodeIdempotencyRecord(this.#bytes, this.#found);
    return { lsn: this.#firstLsn + this.#slots[slot + LSN]!, fingerprint, outcome };
  }

  /** Removes all batches but keeps the allocated memory. */
  clear(): void {
    this.#length = 0;
    this.#slots.fill(0);
    this.#idBitmap?.clear();
    this.#usedSlots = 0;
    this.#keys = undefined;
    this.#deadlines = undefined;
    this.#batches = [];
    this.#appliedCount = 0;
    this.#operationCount = 0;
  }

  get #firstLsn(): number {
    return this.#batches[0]!.batch.firstLsn;
  }

  /** Appends a payload, and returns a cursor on the copy. */
  #copy(payload: Buffer): OperationCursor {
    this.#allocate(payload.length);
    const start = this.#length;
    this.#length += payload.copy(this.#bytes, start);
    return new OperationCursor(this.#bytes, start, this.#length);
  }

  #noteBatch({ firstLsn, lastLsn, epochNumber, wallMs, chain }: Batch, start: number): void {
    this.#batches.push({
      batch: { firstLsn, lastLsn, epochNumber, wallMs, chain },
      start,
      end: this.#length,
    });
    this.#operationCount += lastLsn - firstLsn + 1;
  }

  /** Adds an operation to the hash index, and returns the hash of its key. */
  #index(operation: OperationCursor, lsnOffset: number): number {
    const hash = hashOfKey(this.#bytes, operation.keyStart, operation.valueStart);
    this.#setSlot(hash, operation, lsnOffset);
    if (operation.isIdempotencyRecord) {
      this.#idBitmap ??= new RequestIdBitmap(ID_BITMAP_BYTES);
      this.#idBitmap.add(this.#bytes, operation.keyStart);
    }
    return hash;
  }

  #allocate(bytes: number): void {
    const needed = this.#length + bytes;
    if (needed <= this.#bytes.length) return;
    const larger = Buffer.allocUnsafeSlow(Math.max(needed, Math.min(2 * this.#bytes.length, FULL_BYTES)));
    this.#bytes.copy(larger, 0, 0, this.#length);
    this.#bytes = larger;
    this.#found.reset(larger);
  }

  #setSlot(
    hash: number,
    { start, keyStart, valueStart, isIdempotencyRecord }: OperationCursor,
    lsnOffset: number,
  ): void {
    const slot = this.#slotOf(this.#bytes, keyStart, valueStart, hash, isIdempotencyRecord);
    const isNew = this.#slots[slot + REFERENCE] === 0;
    this.#slots[slot + HASH] = hash;
    this.#slots[slot + REFERENCE] = start + 1;
    this.#slots[slot + LSN] = lsnOffset;
    if (!isNew) return;
    this.#usedSlots += 1;
    if (2 * SLOT_WORDS * this.#usedSlots > this.#slots.length) this.#growIndex();
  }

  /**
   * Returns the key's slot, and points `#found` at its last operation. For an unknown key, returns the free
   * slot where it belongs.
   * @param isRequestId true to look for an idempotency record instead of a row.
   */
  #slotOf(source: Uint8Array, start: number, end: number, hash: number, isRequestId: boolean): number {
    const slots = this.#slots;
    const found = this.#found;
    let slot = this.#firstSlotOf(hash);
    for (;;) {
      const reference = slots[slot + REFERENCE]!;
      if (reference === 0) return slot;
      if (slots[slot + HASH] === hash) {
        found.goTo(reference - 1);
        if (
          found.isIdempotencyRecord === isRequestId &&
          found.valueStart - found.keyStart === end - start &&
          isSameKey(this.#bytes, found.keyStart, source, start, end)
        ) {
          return slot;
        }
      }
      slot += SLOT_WORDS;
      if (slot === slots.length) slot = 0;
    }
  }

  #firstSlotOf(hash: number): number {
    return (hash & (this.#slots.length / SLOT_WORDS - 1)) * SLOT_WORDS;
  }

  #growIndex(): void {
    const before = this.#slots;
    const slots = new Uint32Array(2 * before.length);
    this.#slots = slots;
    for (let from = 0; from < before.length; from += SLOT_WORDS) {
      if (before[from + REFERENCE] === 0) continue;
      let slot = this.#firstSlotOf(before[from + HASH]!);
      while (slots[slot + REFERENCE] !== 0) slot = slot + SLOT_WORDS === slots.length ? 0 : slot + SLOT_WORDS;
      for (let word = 0; word < SLOT_WORDS; word += 1) slots[slot + word] = before[from + word]!;
    }
  }
}
