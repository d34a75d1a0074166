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
 * Restores a snapshot with all its rows and positions under a new cluster id, so that no node of the old
 * cluster mistakes the new cluster for its own. The node that starts on the directory is a primary, unless
 * `follow` names another node that was restored from the same snapshot (see `RestoredPrimary`).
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
    // Write CURRENT before storing the role. A crash in between leaves data without a role, which starts as a
    // primary. The other order could leave a role without data, which a node refuses to start on.
    await directory.setCurrent({ generation, clusterId, base: { lsn, chain }, history, kept: [] });
    // Record the database as cleanly closed. If the directory is copied before its first start, the node then
    // knows that the copy was not taken from a running node.
    await directory.setIdentity({ role: 'primary', closedTable: markOfClosedTable(generation.databasePath) });
    return { clusterId, lsn };
  } finally {
    await directory.close();
  }
}
