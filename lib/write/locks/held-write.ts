/** What the lock table needs to know of a write, whatever its form. */
import { type ByteRange, type EncodedPuts, OperationCursor, textOf } from '../../protocol/operation-codec.ts';
import type { CommitRequest } from '../commit-request.ts';

/** A waiting operation costs about this much memory on top of its key and value. */
const OPERATION_BYTES = 200;

/** Returns the keys that a write may change. */
export function keysOf(write: CommitRequest): readonly string[] {
  if (write.kind === 'plain-set') return [textOf(write.key)];
  if (write.kind === 'operations') {
    return write.operations.flatMap(({ operation: { kind, key } }) => (kind === 'check' ? [] : key));
  }
  return keysOfPuts(write.puts);
}

export function keysOfPuts({ payload }: EncodedPuts): readonly string[] {
  const keys = [];
  for (const put = new OperationCursor(payload); put.next();) {
    keys.push(payload.toString('utf8', put.keyStart, put.valueStart));
  }
  return keys;
}

/** Returns the key under which a write appears in the slow-request log. */
export function firstKeyOf(write: CommitRequest, keys: readonly string[]): string | undefined {
  return write.kind === 'operations' ? write.operations[0]?.operation.key : keys[0];
}

export function bytesOf(write: CommitRequest): number {
  if (write.kind === 'puts') return write.puts.payload.length;
  if (write.kind === 'plain-set') return OPERATION_BYTES + lengthOf(write.key) + lengthOf(write.value);
  return write.operations.reduce(
    (bytes, { operation: each }) =>
      bytes + OPERATION_BYTES + each.key.length + ('value' in each ? each.value.length : 0),
    0,
  );
}

/** Copies the write out of its connection's input buffer, which the next request overwrites. */
export function detached(write: CommitRequest): CommitRequest {
  if (write.kind === 'puts') {
    return { ...write, puts: { ...write.puts, payload: Buffer.from(write.puts.payload) } };
  }
  if (write.kind !== 'plain-set') return write;
  const { kind, key, value, ttlMs, request, listener } = write;
  return { kind, key: copyOf(key), value: { ...value, ...copyOf(value) }, ttlMs, request, listener };
}

function lengthOf({ start, end }: ByteRange): number {
  return end - start;
}

function copyOf({ bytes, start, end }: ByteRange): ByteRange {
  return { bytes: Buffer.from(bytes.subarray(start, end)), start: 0, end: end - start };
}
