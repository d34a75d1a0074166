/** Restores a snapshot file as the data directory of a new cluster. */
import { ShiplogError } from '../../base/errors.ts';
import type { Environment } from '../../env/environment.ts';
import { randomId } from '../../env/random.ts';
import type { Logger } from '../../env/observe/logger.ts';
import { restoreSnapshot, verifySnapshot } from '../snapshot/install.ts';
import { markOfClosedTable } from '../sqlite/closed-table.ts';
import { DataDirectory } from './data-directory.ts';

export interface RestoredDirectory {
  readonly clusterId: string;
  /** The LSN of the snapshot. The new cluster continues after it in a new epoch. */
  readonly lsn: number;
}

/**
 * Creates the data directory of a new cluster from a snapshot. Rows and log positions are kept. The cluster
 * id is new, so that nodes of the old cluster can't mistake the new one for their own.
 *
 * A node that starts on this directory becomes a primary. To make it a replica instead, set `follow` to
 * another node that was restored from the same snapshot (see `RestoredPrimary`).
 * @throws ShiplogError `data-directory-invalid` if the directory holds data or the snapshot is invalid.
 */
export async function restoreDirectory(
  snapshotPath: string,
  path: string,
  env: { environment: Environment; logger: Logger },
): Promise<RestoredDirectory> {
  const { environment, logger } = env;
  await verifySnapshot(snapshotPath);
  const directory = await DataDirectory.open({
    disk: environment.disk,
    logger,
    path,
    newNodeId: () => randomId(environment.random),
  });
  try {
    if (directory.current !== undefined || directory.identity.role !== null) {
      throw new ShiplogError(
        'data-directory-invalid',
        `${path} holds the data of a node already: restore into an empty directory`,
      );
    }
    const clusterId = randomId(environment.random);
    const generation = await directory.newGeneration();
    const { lsn, chain, history } = await restoreSnapshot({
      disk: environment.disk,
      snapshotPath,
      databasePath: generation.databasePath,
      clusterId,
    });
    // First point the CURRENT file at the restored data, and only then save the role `primary`. A crash
    // between the two steps leaves data without a role, and such a node starts as a primary. The opposite
    // order could leave a role without data, and such a node refuses to start.
    await directory.setCurrent({ generation, clusterId, base: { lsn, chain }, history, kept: [] });
    // Record the database file's size and modification time (`closedTable`), as a clean shutdown does.
    // Someone may copy the directory before a node has run on it. If the copied file still has this size and
    // time, the node knows that the copy is consistent.
    await directory.setIdentity({ role: 'primary', closedTable: markOfClosedTable(generation.databasePath) });
    return { clusterId, lsn };
  } finally {
    await directory.close();
  }
}
