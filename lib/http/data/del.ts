/** `DELETE /del/KEY` deletes a key. */
import { textOf } from '../../protocol/operation-codec.ts';
import { keyInPath } from '../access/prefix-rules.ts';
import { WRITE_PARAMETERS } from '../request/parameters.ts';
import type { CallContext, DataCall, DataRequest } from './data-request.ts';
import { ONE_KEY_HEADERS, admitWrite, singleWrite } from './one-key.ts';
import { WriteCall } from './write-call.ts';

export const DEL: DataCall = {
  methods: ['DELETE'],
  path: '/del/',
  scope: 'client-write',
  prefixRule: keyInPath,
  query: WRITE_PARAMETERS,
  input: { headers: ONE_KEY_HEADERS, body: 'document' },
  bodies: 'none',
  admit: admitWrite,
  answer: del,
};

function del(request: DataRequest, calls: CallContext): void {
  new WriteCall(request, calls).begin((call) =>
    singleWrite(call, { kind: 'delete', key: textOf(request.key) }),
  );
}
