/** `POST /incr/KEY`: adds to a number, and answers the result. */
import { textOf } from '../../base/operation-codec.ts';
import type { DataCalls } from './data-calls.ts';
import type { DataRequest } from './data-request.ts';
import { admitWrite, carryingOut, refuseBody } from './one-key.ts';
import { Write } from './write.ts';

export function incr(request: DataRequest, calls: DataCalls): void {
  const { by, max, ttlMs } = request.head.counting;
  new Write(request, calls).begin(() => carryingOut(request, { kind: 'increment', key: textOf(request.key), by, max, ttlMs }));
}

/** As `admitWrite`. */
export function admitIncrement(request: DataRequest): void {
  admitWrite(request);
  void request.head.counting;
  refuseBody(request.head, 'how much to add is the parameter by');
}
