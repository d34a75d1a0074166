/**
 * Serves `GET /peer/digest?at=<lsn>`. It returns a hash of the table, which is used to compare nodes.
 *
 * To compare nodes while writes continue, ask each for the same future LSN. Each node hashes its table right
 * after the first batch that reaches that LSN. Batches end at the same LSNs on every node, so all nodes hash
 * the same state.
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
 * Responds with a hash of all rows at the requested LSN. It also checks the table for damage, and reports the
 * result in the response's `isSound` field (null if the check could not run).
 * @throws ShiplogError `timeout` if the log does not reach the requested LSN in time, as on an idle cluster.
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
  // This timeout covers only the wait for the log to reach the requested LSN. Hashing the table afterwards
  // may take minutes.
  const deadline = deadlineAfter(
    clock,
    WAIT_MS_MAX,
    () => new ShiplogError('timeout', `this node did not reach LSN ${at} within ${WAIT_MS_MAX} ms`),
  );
  const digest = await engine.table.digestAt(Number(at), deadline.signal).finally(deadline.cancel);
  const isSound = await engine.tableHealth.check().catch(() => null);
  const { lsn, chain, rowCount, sha256, damagedCollections } = digest;
  const position = formatPosition(engine.history.positionOf(lsn));
  const document = { position, lsn, chain, rowCount, sha256, isSound, damagedCollections };
  const body = Buffer.from(`${JSON.stringify(document)}\n`);
  return { status: 200, headers: { 'content-type': 'application/json' }, body: bodyOf(body) };
}
