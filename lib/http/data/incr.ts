/** `POST /incr/KEY` adds to a number, and responds with the new value. */
import { textOf } from '../../protocol/operation-codec.ts';
import { keyInPath } from '../access/prefix-rules.ts';
import { COUNTING_PARAMETERS } from '../request/counting.ts';
import { WRITE_PARAMETERS } from '../request/parameters.ts';
import type { CallContext, DataCall, DataRequest } from './data-request.ts';
import { ONE_KEY_HEADERS, admitWrite, singleWrite, emptyBodyBounds, refuseBody } from './one-key.ts';
import { WriteCall } from './write-call.ts';

const BODY_HINT = 'pass the amount in the query, as in ?by=5';

export const INCR: DataCall = {
  methods: ['POST'],
  path: '/incr/',
  scope: 'client-write',
  prefixRule: keyInPath,
  query: [...WRITE_PARAMETERS, ...COUNTING_PARAMETERS],
  input: { headers: ONE_KEY_HEADERS, body: 'parsed' },
  bodies: 'none',
  admit: admitIncrement,
  answer: incr,
};

function incr(request: DataRequest, calls: CallContext): void {
  const { by, max, ttlMs, windowMs } = request.head.counting;
  new WriteCall(request, calls).begin(
    (call) => singleWrite(call, { kind: 'increment', key: textOf(request.key), by, max, ttlMs, windowMs }),
    emptyBodyBounds(request.head, BODY_HINT),
  );
}

function admitIncrement(request: DataRequest): void {
  admitWrite(request);
  void request.head.counting;
  refuseBody(request.head, BODY_HINT);
}
