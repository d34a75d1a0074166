/** `POST /set/KEY`: stores the body. */
import { type ByteRange, textOf } from '../../protocol/operation-codec.ts';
import type { RequestHead } from '../request/request-head.ts';
import { VALUE_BOUNDS, valueBytesOf } from '../request/value.ts';
import type { DataCalls } from './data-calls.ts';
import type { DataRequest } from './data-request.ts';
import { carryingOut } from './one-key.ts';
import { type CarryOut, Write } from './write.ts';

export function set(request: DataRequest, calls: DataCalls): void {
  new Write(request, calls).begin(read, VALUE_BOUNDS[request.head.bodyKind]);
}

/**
 * Asks for nothing but to be stored: nearly all do. Several of one connection may be under way, and happen in
 * their order.
 */
export function isPlainSet(head: RequestHead): boolean {
  return (
    !head.isConditional &&
    head.idempotencyKey === undefined &&
    head.expiry !== 'keep' &&
    head.writing.min === undefined
  );
}

function read(request: DataRequest, body: ByteRange | undefined): CarryOut {
  const { head, key } = request;
  const { expiry } = head;
  const value = valueBytesOf(head.bodyKind, body!);
  // Of such a write no string is made.
  if (expiry !== 'keep' && isPlainSet(head)) {
    return (node, write) => node.put(key, value, write, head.writing.durability, expiry?.ttlMs);
  }
  return carryingOut(
    request,
    expiry === undefined
      ? { kind: 'put', key: textOf(key), value: textOf(value) }
      : { kind: 'timed-put', key: textOf(key), value: textOf(value), expiry },
  );
}
