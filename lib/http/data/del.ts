/** `DELETE /del/KEY` */
import { textOf } from '../../base/operation-codec.ts';
import type { Answering, DataContext } from './data-calls.ts';
import type { DataRequest } from './data-request.ts';
import { admitWrite, carryOutBodiless } from './write.ts';

export function del(request: DataRequest, { node }: DataContext): Answering {
  return carryOutBodiless(request, node, { kind: 'delete', key: textOf(admitWrite(request)) });
}
