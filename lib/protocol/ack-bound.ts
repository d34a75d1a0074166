/**
 * An ack bound is a primary's promise about its epoch: it acknowledges no write after `sinceLsn` before a
 * replica has it. A failover that is not forced keeps all such writes. So if it leaves writes behind that come
 * after the bound, no client was told that they succeeded.
 */
import * as v from 'valibot';
import { ID, WHOLE_NUMBER } from '../base/schema.ts';

export interface AckBound {
  readonly epochId: string;
  readonly sinceLsn: number;
  /**
   * The writes up to this LSN may have been acknowledged. It is at least `sinceLsn`, and trails the truth by a
   * few seconds. It reveals a failover that lost writes although it was not forced, as after a replica's disk
   * was rolled back.
   */
  readonly acknowledgedLsn: number;
}

export const ACK_BOUND = v.object({ epochId: ID, sinceLsn: WHOLE_NUMBER, acknowledgedLsn: WHOLE_NUMBER });
