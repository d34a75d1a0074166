/**
 * Compares the tables of several nodes while writes continue.
 *
 * All nodes must hash their tables at the same LSN, and a node cannot go back to an earlier LSN. So the first
 * attempt picks the LSN of the most advanced node. If a node has already passed that LSN when it is asked,
 * the next attempt picks an LSN further in the future.
 */
import { ShiplogError, isShiplogError } from '../../base/errors.ts';
import { parsePosition } from '../../protocol/position.ts';
import { type Clock, sleep } from '../../env/time/clock.ts';
import type { DigestDocument, ShiplogClient } from './shiplog-client.ts';

export interface TableComparison {
  readonly isEqual: boolean;
  /** One digest for each client, in the order of the clients. */
  readonly digests: readonly (DigestDocument & { readonly url: string })[];
}

const ATTEMPTS_MAX = 12;
const RETRY_DELAY_MS = 500;

/**
 * Compares the tables of the clients' nodes at one common LSN.
 * @throws any error of a client, or a ShiplogError:
 * - `timeout` if no attempt got all digests at the same LSN
 * - `bad-request` if two clients reach the same node
 * - `other-cluster` if the nodes belong to different clusters
 */
export async function compareTables(
  clients: readonly ShiplogClient[],
  clock: Clock,
): Promise<TableComparison> {
  let aheadLsns = 0;
  let lastFurthestLsn: number | undefined;
  let obstacle = 'try again when there are fewer writes';
  for (let attempt = 1; attempt <= ATTEMPTS_MAX; attempt += 1) {
    const furthestLsn = await furthestVisibleLsn(clients);
    const targetLsn = furthestLsn + aheadLsns;
    const results = await Promise.allSettled(clients.map((client) => client.digest(targetLsn)));
    const failures = results.flatMap((result) =>
      result.status === 'rejected' ? [result.reason as Error] : [],
    );
    const digests = results.flatMap((result, index) =>
      result.status === 'fulfilled' ? [{ ...result.value, url: clients[index]!.url }] : [],
    );
    const isSameLsn = digests.every((digest) => digest.lsn === digests[0]!.lsn);
    if (failures.length === 0 && isSameLsn) return comparisonOf(digests);

    const unexpected = failures.find((failure) => !isPastTarget(failure) && !isNotReached(failure));
    if (unexpected !== undefined) throw unexpected;
    if (!isSameLsn || failures.some(isPastTarget)) {
      const grownLsns = furthestLsn - (lastFurthestLsn ?? furthestLsn);
      aheadLsns = Math.max(100, aheadLsns * 2, grownLsns);
    } else {
      // A node did not reach `targetLsn` in time. Writes have stopped or it is far behind, so aiming further
      // ahead would not help.
      aheadLsns = 0;
      obstacle = failures[0]!.message;
    }
    lastFurthestLsn = furthestLsn;
    await sleep(clock, RETRY_DELAY_MS);
  }
  throw new ShiplogError(
    'timeout',
    `the nodes could not be compared at one position in ${ATTEMPTS_MAX} attempts: ${obstacle}`,
  );
}

function comparisonOf(digests: TableComparison['digests']): TableComparison {
  const [first, ...others] = digests;
  const isEqual = others.every(
    (other) =>
      other.position === first!.position &&
      other.chain === first!.chain &&
      other.rowCount === first!.rowCount &&
      other.sha256 === first!.sha256,
  );
  return { isEqual, digests };
}

async function furthestVisibleLsn(clients: readonly ShiplogClient[]): Promise<number> {
  const statuses = await Promise.all(clients.map((client) => client.status()));
  // Comparing a node with itself would always report equal tables.
  if (new Set(statuses.map((status) => status.nodeId)).size < statuses.length) {
    throw new ShiplogError(
      'bad-request',
      `two of these URLs lead to the same node: ${clients.map((client) => client.url).join(', ')}`,
    );
  }
  // A node without data belongs to no cluster yet.
  const clusterIds = new Set(statuses.map((status) => status.clusterId).filter((id) => id !== null));
  if (clusterIds.size > 1) {
    throw new ShiplogError(
      'other-cluster',
      `these nodes belong to different clusters, so that their positions can't be compared: ` +
        statuses.map((status, index) => `${clients[index]!.url} to ${status.clusterId}`).join(', '),
    );
  }
  return Math.max(...statuses.map((status) => parsePosition(status.positions.visible)?.lsn ?? 0));
}

function isPastTarget(failure: unknown): boolean {
  return isShiplogError(failure) && (failure.status === 409 || failure.status === 410);
}

function isNotReached(failure: unknown): boolean {
  return isShiplogError(failure) && (failure.status === 503 || failure.code === 'timeout');
}
