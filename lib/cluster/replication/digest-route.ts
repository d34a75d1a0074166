/**
 * `GET /peer/digest?at=<lsn>`: a digest of the table at the first end of a batch at or after `at`.
 * Batches end at the same LSNs everywhere, so two nodes asked for the same future LSN answer for
 * the same position without stopping writes.
 */
import { ShiplogError } from '../../base/errors.ts';
import { formatPosition } from '../../protocol/position.ts';
import { type Clock, deadlineAfter } from '../../env/time/clock.ts';
import {
  type TransportRequest,
  type TransportResponse,
  bodyOf,
  queryOf,
} from '../../env/network/transport.ts';
import type { Engine } from '../../storage/engine.ts';

const WAIT_MS_MAX = 5_000;

/**
 * The table is also read by itself and held against what was written: `isSound`, null where that could not be
 * done.
 * @throws ShiplogError `timeout` where that position did not come: nothing is written at the moment.
 */
export async function serveDigest(
  request: TransportRequest,
  engine: Engine,
  clock: Clock,
): Promise<TransportResponse> {
  const at = queryOf(request.target).get('at') ?? '0';
  if (!/^\d{1,15}$/.test(at)) {
    throw new ShiplogError('bad-request', `at must be an LSN, got ${JSON.stringify(at)}`);
  }
  // Ends the wait for the position. Of a digest that has begun, which may take minutes, nobody listens to it
  // any more.
  const deadline = deadlineAfter(
    clock,
    WAIT_MS_MAX,
    () => new ShiplogError('timeout', `this node did not reach LSN ${at} within ${WAIT_MS_MAX} ms`),
  );
  const digest = await engine.table.digestAt(Number(at), deadline.signal).finally(deadline.cancel);
  const isSound = await engine.tableHealth.check().catch(() => null);
  const { lsn, chain, rowCount, sha256 } = digest;
  const position = formatPosition(engine.history.positionOf(lsn));
  const body = Buffer.from(`${JSON.stringify({ position, lsn, chain, rowCount, sha256, isSound })}\n`);
  return { status: 200, headers: { 'content-type': 'application/json' }, body: bodyOf(body) };
}
