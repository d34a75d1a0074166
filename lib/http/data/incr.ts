/** `POST /incr/KEY`: adds to a number, and answers the result. */
import { type ByteRange, textOf } from '../../base/operation-codec.ts';
import type { Answering, DataContext } from './data-calls.ts';
import type { DataRequest } from './data-request.ts';
import { admitWrite, carryOutBodiless, refuseBody } from './write.ts';

export function incr(request: DataRequest, { node }: DataContext): Answering {
  const key = textOf(admitIncrement(request));
  return carryOutBodiless(request, node, { kind: 'increment', key, ...request.head.counting });
}

/** As `admitWrite`. */
export function admitIncrement(request: DataRequest): ByteRange {
  const key = admitWrite(request);
  void request.head.counting;
  refuseBody(request.head, 'how much to add is the parameter by');
  return key;
}
