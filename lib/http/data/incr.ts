/** `POST /incr/KEY` adds to a number, and responds with the new value. */
import { textOf } from '../../protocol/operation-codec.ts';
import type { CallContext, DataRequest } from './data-request.ts';
import { admitWrite, singleWrite, emptyBodyBounds, refuseBody } from './one-key.ts';
import { WriteCall } from './write-call.ts';

const BODY_HINT = 'pass the amount in the query, as in ?by=5';

export function incr(request: DataRequest, calls: CallContext): void {
  const { by, max, ttlMs, windowMs } = request.head.counting;
  new WriteCall(request, calls).begin(
    (call) => singleWrite(call, { kind: 'increment', key: textOf(request.key), by, max, ttlMs, windowMs }),
    emptyBodyBounds(request.head, BODY_HINT),
  );
}

/** Validates an increment before it begins, and throws a ShiplogError if it is invalid. */
export function admitIncrement(request: DataRequest): void {
  admitWrite(request);
  void request.head.counting;
  refuseBody(request.head, BODY_HINT);
}
