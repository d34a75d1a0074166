/** `POST /touch/KEY` changes when a key expires, without the client sending the value again. */
import { ShiplogError } from '../../base/errors.ts';
import { textOf } from '../../protocol/operation-codec.ts';
import { keyInPath } from '../access/prefix-rules.ts';
import { WRITE_PARAMETERS } from '../request/parameters.ts';
import type { CallContext, DataCall, DataRequest } from './data-request.ts';
import { ONE_KEY_HEADERS, admitWrite, singleWrite, emptyBodyBounds, refuseBody } from './one-key.ts';
import { WriteCall } from './write-call.ts';

const BODY_HINT = 'to write a value, use /set';

export const TOUCH: DataCall = {
  methods: ['POST'],
  path: '/touch/',
  scope: 'client-write',
  prefixRule: keyInPath,
  query: [...WRITE_PARAMETERS, 'ttl'],
  input: { headers: ONE_KEY_HEADERS, body: 'parsed' },
  bodies: 'none',
  admit: admitTouch,
  answer: touch,
};

function touch(request: DataRequest, calls: CallContext): void {
  new WriteCall(request, calls).begin(
    (call) => singleWrite(call, { kind: 'touch', key: textOf(request.key), expiry: request.head.expiry }),
    emptyBodyBounds(request.head, BODY_HINT),
  );
}

function admitTouch(request: DataRequest): void {
  admitWrite(request);
  if (!request.head.query.has('ttl')) {
    throw new ShiplogError(
      'bad-request',
      'the request does not say how long to keep the key, expected ttl=30m or ttl=never',
    );
  }
  refuseBody(request.head, BODY_HINT);
}
