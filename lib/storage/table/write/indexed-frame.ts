/**
 * Indexes a frame with very many operations before it is appended to the log.
 *
 * Reads must see a frame all at once, as soon as it is durable. But indexing the largest one takes most of a second, in
 * which the node would send no heartbeat. So the index is built beforehand, in slices, and then only put in place.
 */
import { type Clock, nextTurn } from '../../../env/time/clock.ts';
import { PendingRows } from './pending-rows.ts';

/** Only the commit of a large script has this many operations. */
export const INDEXED_OPERATIONS_MIN = 65_536;
const SLICE_OPERATIONS = 8_192;

export async function indexFrame(payload: Buffer, clock: Clock): Promise<PendingRows> {
  const rows = new PendingRows();
  const operations = rows.indexAhead(payload);
  for (let count = 1; operations.next().done !== true; count += 1) {
    if (count % SLICE_OPERATIONS === 0) await nextTurn(clock);
  }
  return rows;
}
