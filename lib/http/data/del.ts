/** `DELETE /del/KEY` deletes a key. */
import { textOf } from '../../protocol/operation-codec.ts';
import type { CallContext, DataRequest } from './data-request.ts';
import { singleWrite } from './one-key.ts';
import { WriteCall } from './write-call.ts';

export function del(request: DataRequest, calls: CallContext): void {
  new WriteCall(request, calls).begin((call) =>
    singleWrite(call, { kind: 'delete', key: textOf(request.key) }),
  );
}
