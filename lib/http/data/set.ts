/** `POST /set/KEY` stores the body as the key's value. */
import { type ByteRange, textOf } from '../../protocol/operation-codec.ts';
import type { RequestHead } from '../request/request-head.ts';
import { VALUE_BOUNDS, valueBytesOf } from '../request/value.ts';
import type { CallContext, DataRequest } from './data-request.ts';
import { singleWrite } from './one-key.ts';
import { type ParsedWrite, WriteCall } from './write-call.ts';

export function set(request: DataRequest, calls: CallContext): void {
  new WriteCall(request, calls).begin(parse, VALUE_BOUNDS[request.head.bodyKind]);
}

/**
 * Returns whether a `/set` request is "plain": it has no condition, idempotency key, `ttl=keep` or `min`.
 * Most are plain. A connection may have several plain requests in flight, and they are committed in order.
 */
export function isPlainSet(head: RequestHead): boolean {
  return (
    !head.isConditional &&
    head.idempotencyKey === undefined &&
    head.expiry !== 'keep' &&
    head.writing.min === undefined
  );
}

function parse(call: WriteCall, body: ByteRange | undefined): ParsedWrite {
  const { head, key } = call.request;
  const { expiry } = head;
  const value = valueBytesOf(head.bodyKind, body!);
  // A plain `/set` request (see `isPlainSet`) goes to the log as bytes. Its key and value are not decoded
  // into strings.
  if (expiry !== 'keep' && isPlainSet(head)) {
    return {
      kind: 'plain-set',
      key,
      value,
      ttlMs: expiry?.ttlMs,
      durability: head.writing.durability,
      listener: call,
    };
  }
  return singleWrite(
    call,
    expiry === undefined
      ? { kind: 'put', key: textOf(key), value: textOf(value) }
      : { kind: 'timed-put', key: textOf(key), value: textOf(value), expiry },
  );
}
