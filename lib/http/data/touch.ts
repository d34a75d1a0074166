/** `POST /touch/KEY`: gives a key another deadline. Its value is not sent again. */
import { ShiplogError } from '../../base/errors.ts';
import { type ByteRange, textOf } from '../../base/operation-codec.ts';
import type { Answering, DataContext } from './data-calls.ts';
import type { DataRequest } from './data-request.ts';
import { admitWrite, carryOutBodiless, refuseBody } from './write.ts';

export function touch(request: DataRequest, { node }: DataContext): Answering {
  return carryOutBodiless(request, node, { kind: 'touch', key: textOf(admitTouch(request)), expiry: request.head.expiry });
}

/** As `admitWrite`. */
export function admitTouch(request: DataRequest): ByteRange {
  const key = admitWrite(request);
  if (!request.head.query.has('ttl')) throw new ShiplogError('bad-request', 'the request does not say how long to keep the key, expected ttl=30m or ttl=never');
  refuseBody(request.head, 'to write a value, use /set');
  return key;
}
