/** `POST /set/KEY` stores the body as the key's value. */
import { type ByteRange, type ValueRange, textOf, valueOfRange } from '../../protocol/operation-codec.ts';
import type { AliasedRequest } from '../../protocol/requested-operation.ts';
import type { PlainSet } from '../../services/write-api.ts';
import { keyInPath } from '../access/prefix-rules.ts';
import { WRITE_PARAMETERS } from '../request/parameters.ts';
import type { RequestHead } from './request-head.ts';
import { checkStoredForm } from '../request/stray-input.ts';
import { VALUE_BOUNDS, valueBytesOf } from '../request/value.ts';
import type { CallContext, DataCall, DataRequest } from './data-request.ts';
import { ONE_KEY_HEADERS, admitWrite, contentOf, singleWrite } from './one-key.ts';
import { type ParsedWrite, WriteCall } from './write-call.ts';

export const SET: DataCall = {
  methods: ['POST', 'PUT'],
  path: '/set/',
  scope: 'client-write',
  prefixRule: keyInPath,
  query: [...WRITE_PARAMETERS, 'ttl'],
  input: { headers: [...ONE_KEY_HEADERS, 'Shiplog-Fill'], body: 'parsed' },
  bodies: 'of writes',
  admit: admitWrite,
  answer: set,
  mayQueue: isPlainSet,
};

function set(request: DataRequest, calls: CallContext): void {
  new WriteCall(request, calls).begin(parse, VALUE_BOUNDS[request.head.bodyKind]);
}

/** Most sets are plain. A connection may have several of them in flight, and they commit in order. */
function isPlainSet(head: RequestHead): boolean {
  return !head.isConditional && head.expiry !== 'keep' && head.parameters.min === undefined;
}

function parse(call: WriteCall, body: ByteRange | undefined): ParsedWrite {
  const { head, key } = call.request;
  const { expiry } = head;
  const value = valueBytesOf(head.bodyKind, body!);
  if (head.bodyKind === 'form') checkStoredForm(SET, body!);
  // A plain set goes to the log as bytes, without decoding its key and value.
  if (expiry !== 'keep' && isPlainSet(head)) {
    const ttlMs = expiry?.ttlMs;
    if (call.request.idempotencyKey === undefined) return plainSetOf(call, value, ttlMs, undefined);
    return (writes) => {
      const kind = ttlMs === undefined ? 'put' : 'timed-put';
      writes.execute(plainSetOf(call, value, ttlMs, call.idempotentRequestOf(contentOf(kind, key, value))));
    };
  }
  return singleWrite(
    call,
    expiry === undefined
      ? { kind: 'put', key: textOf(key), value: valueOfRange(value) }
      : { kind: 'timed-put', key: textOf(key), value: valueOfRange(value), expiry },
  );
}

function plainSetOf(
  call: WriteCall,
  value: ValueRange,
  ttlMs: number | undefined,
  request: AliasedRequest | undefined,
): PlainSet {
  const { head, key } = call.request;
  return {
    kind: 'plain-set',
    key,
    value,
    ttlMs,
    request,
    durability: head.parameters.durability,
    quotaName: call.request.grant.quotaName,
    listener: call,
  };
}
