/** `DELETE /del/KEY` */
import { textOf } from '../../protocol/operation-codec.ts';
import type { DataCalls } from './data-calls.ts';
import type { DataRequest } from './data-request.ts';
import { carryingOut } from './one-key.ts';
import { Write } from './write.ts';

export function del(request: DataRequest, calls: DataCalls): void {
  new Write(request, calls).begin(() => carryingOut(request, { kind: 'delete', key: textOf(request.key) }));
}
