/** `POST /set/KEY`: stores the body. */
import type { Expiry } from '../../base/expiry.ts';
import { type ByteRange, textOf } from '../../base/operation-codec.ts';
import type { NodeApi, WantedOperation } from '../../node/node-api.ts';
import type { DataAnswer } from '../answer/data-answer.ts';
import type { RequestHead } from '../request/request-head.ts';
import { type BodyKind, bodyBytesMax, bodyTooLarge, decodeValue, valueBytesOf } from '../request/value.ts';
import type { Answering, DataContext } from './data-calls.ts';
import type { BodyBounds, DataRequest } from './data-request.ts';
import { LocalPut, PassedPut } from './pending-put.ts';
import { admitWrite, carryOut, carryOutAtOnce } from './write.ts';
import { passedWrite, redirected, routeAtOnce, takesWrites } from './write-route.ts';

export function set(request: DataRequest, { node }: DataContext): Answering {
  const key = admitWrite(request);
  const { isPlainWrite, writing, expiry } = request.head;
  const route = isPlainWrite && request.isWhole ? routeAtOnce(node) : undefined;
  if (route?.kind === 'local' && expiry !== 'keep') return new LocalPut(node, key, valueIn(request), writing.durability, expiry?.ttlMs);
  const atOnce = request.isWhole ? carryOutAtOnce(request, node, () => putIn({ key: textOf(key), value: textOf(valueIn(request)) }, expiry)) : undefined;
  if (atOnce !== undefined) return atOnce;
  request.keep();
  if (route?.kind !== 'forward') return setInSteps(request, node);
  // What is no value is refused here.
  valueIn(request);
  return new PassedPut(node, route.primaryUrl, passedWrite(request, wholeBody(request)), writing.durability, () => setInSteps(request, node));
}

/** Asks for nothing but to be stored here: nearly all do. Several of one connection may be under way, and happen in their order. */
export function isPlainSet(head: RequestHead, node: NodeApi): boolean {
  return head.isPlainWrite && head.expiry !== 'keep' && takesWrites(node);
}

function wholeBody(request: DataRequest): ByteRange {
  return request.body(BOUNDS[request.head.bodyKind]) as ByteRange;
}

function valueIn(request: DataRequest): ByteRange {
  return valueBytesOf(request.head.bodyKind, wholeBody(request));
}

async function setInSteps(request: DataRequest, node: NodeApi): Promise<DataAnswer> {
  const { bodyKind } = request.head;
  const redirect = await redirected(request, node);
  if (redirect !== undefined) return redirect;
  const body = await request.body(BOUNDS[bodyKind]);
  const content = { key: textOf(admitWrite(request)), value: decodeValue(bodyKind, body.bytes.subarray(body.start, body.end)) };
  return carryOut(request, node, putIn(content, request.head.expiry), body);
}

function putIn({ key, value }: { readonly key: string; readonly value: string }, expiry: Expiry | undefined): WantedOperation {
  return expiry === undefined ? { kind: 'put', key, value } : { kind: 'timed-put', key, value, expiry };
}

const BOUNDS: Readonly<Record<BodyKind, BodyBounds>> = { json: boundsOf('json'), form: boundsOf('form'), text: boundsOf('text') };

function boundsOf(kind: BodyKind): BodyBounds {
  return { bytesMax: bodyBytesMax(kind), tooLarge: (got) => bodyTooLarge(kind, got) };
}
