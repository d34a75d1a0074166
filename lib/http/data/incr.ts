/** `POST /incr/KEY`: adds to a number, and answers the result. */
import { textOf } from '../../protocol/operation-codec.ts';
import type { DataCalls } from './data-calls.ts';
import type { DataRequest } from './data-request.ts';
import { admitWrite, carryingOut, emptyBodyBounds, refuseBody } from './one-key.ts';
import { Write } from './write.ts';

const BODY_HINT = 'how much to add is the parameter by';

export function incr(request: DataRequest, calls: DataCalls): void {
  const { by, max, ttlMs, windowMs } = request.head.counting;
  new Write(request, calls).begin(
    () => carryingOut(request, { kind: 'increment', key: textOf(request.key), by, max, ttlMs, windowMs }),
    emptyBodyBounds(request.head, BODY_HINT),
  );
}

/** As `admitWrite`. */
export function admitIncrement(request: DataRequest): void {
  admitWrite(request);
  void request.head.counting;
  refuseBody(request.head, BODY_HINT);
}
