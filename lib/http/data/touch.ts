/** `POST /touch/KEY`: gives a key another deadline. Its value is not sent again. */
import { ShiplogError } from '../../base/errors.ts';
import { textOf } from '../../protocol/operation-codec.ts';
import type { DataCalls } from './data-calls.ts';
import type { DataRequest } from './data-request.ts';
import { admitWrite, carryingOut, emptyBodyBounds, refuseBody } from './one-key.ts';
import { Write } from './write.ts';

const BODY_HINT = 'to write a value, use /set';

export function touch(request: DataRequest, calls: DataCalls): void {
  new Write(request, calls).begin(
    () => carryingOut(request, { kind: 'touch', key: textOf(request.key), expiry: request.head.expiry }),
    emptyBodyBounds(request.head, BODY_HINT),
  );
}

/** As `admitWrite`. */
export function admitTouch(request: DataRequest): void {
  admitWrite(request);
  if (!request.head.query.has('ttl')) {
    throw new ShiplogError(
      'bad-request',
      'the request does not say how long to keep the key, expected ttl=30m or ttl=never',
    );
  }
  refuseBody(request.head, BODY_HINT);
}
