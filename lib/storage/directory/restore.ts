/** Makes the data directory of a new cluster from a backup. */
import { dirname } from 'node:path';
import { ShiplogError, isShiplogError } from '../../base/errors.ts';
import type { Disk } from '../../env/disk/disk.ts';
import type { Environment } from '../../env/environment.ts';
import { randomId } from '../../env/random.ts';
import type { Logger } from '../../env/observe/logger.ts';
import { identifyBackup, restoreSnapshot } from '../snapshot/install.ts';
import { markOfClosedTable } from '../sqlite/check/closed-table.ts';
import type { AppliedState } from '../table/store.ts';
import { type Current, DataDirectory, type Generation, RESTORE_MARK_FILE } from './data-directory.ts';
import type { Identity } from './identity.ts';

/**
 * A restored cluster skips this many epoch numbers, because the old cluster may have opened epochs that the
 * backup does not know. So nodes can tell a client that its position is lost, instead of waiting for it, and
 * the fencing tokens of locks keep rising.
 */
const SKIPPED_EPOCH_COUNT = 1_000;

export interface RestoredDirectory {
  readonly clusterId: string;
  /** The LSN of the snapshot. The new cluster continues after it in a new epoch. */
  readonly lsn: number;
}

export interface RestoredState extends AppliedState {
  /** The highest epoch number that clients are known to have seen. By default it is the table's last. */
  readonly usedEpochNumber?: number;
  /** The new cluster goes on with this time, by which the table's deadlines count. */
  readonly time?: Pick<Identity, 'clockAheadMs' | 'clockCorrections'> | undefined;
}

export interface RestoreEnvironment {
  readonly environment: Pick<Environment, 'disk' | 'random'>;
  readonly logger: Logger;
}

/**
 * Restores a snapshot file (see `restoreInto`).
 * @throws ShiplogError `data-directory-invalid` if the directory holds data or the snapshot is invalid.
 */
export async function restoreDirectory(
  snapshotPath: string,
  path: string,
  env: RestoreEnvironment,
): Promise<RestoredDirectory> {
  const { disk } = env.environment;
  await identifyBackup(disk, snapshotPath);
  const { clusterId, lsn } = await restoreInto(path, env, (table) =>
    restoreSnapshot({ disk, snapshotPath, ...table }),
  );
  return { clusterId, lsn };
}

/**
 * Creates the data directory of a new cluster. Rows and log positions are kept. The cluster id is new, so
 * that nodes of the old cluster can't mistake the new one for their own.
 *
 * A node that starts on this directory becomes a primary. To make it a replica instead, set `follow` to
 * another node that was restored from the same snapshot (see `RestoredPrimary`).
 *
 * A restore that fails or is killed leaves a mark. No node starts on a directory with that mark, where it
 * would found an empty cluster. The next restore begins anew. A backup that is refused leaves neither a
 * mark nor a new directory.
 * @param writeTable writes the database, syncs it and closes it.
 * @throws ShiplogError `data-directory-invalid` if the directory holds data.
 */
export async function restoreInto<State extends RestoredState>(
  path: string,
  { environment, logger }: RestoreEnvironment,
  writeTable: (table: { readonly databasePath: string; readonly clusterId: string }) => Promise<State>,
): Promise<State> {
  const { disk, random } = environment;
  const newNodeId = (): string => randomId(random);
  const isNew = !(await disk.exists(path));
  const directory = await DataDirectory.open({ disk, logger, path, newNodeId, isForRestore: true });
  try {
    if (directory.current !== undefined || directory.identity.role !== null) {
      throw new ShiplogError(
        'data-directory-invalid',
        `${path} holds the data of a node already: restore into an empty directory`,
      );
    }
    const clusterId = randomId(random);
    const markPath = `${path}/${RESTORE_MARK_FILE}`;
    const wasMarked = await disk.exists(markPath);
    if (!wasMarked) await setMark(disk, markPath);
    const generation = await directory.newGeneration();
    const state = await writeTable({ databasePath: generation.databasePath, clusterId }).catch(
      async (error: unknown) => {
        await disk.remove(generation.directory);
        if (!wasMarked && isShiplogError(error, 'data-directory-invalid')) {
          await disk.remove(markPath);
          if (isNew) {
            await disk.remove(`${path}/lock`);
            await disk.removeIfEmpty(path);
          }
        }
        throw error;
      },
    );
    await adopt(directory, generation, state);
    await disk.remove(markPath);
    return state;
  } finally {
    await directory.close();
  }
}

/** Returns the content of the file CURRENT for a table that was just restored. */
export function restoredCurrent(generation: Generation, state: RestoredState): Current {
  const { clusterId, lsn, chain, history, usedEpochNumber = history.current?.number ?? 0 } = state;
  const firstEpochNumber = usedEpochNumber + SKIPPED_EPOCH_COUNT;
  return { generation, clusterId, base: { lsn, chain }, history, kept: [], firstEpochNumber };
}

async function setMark(disk: Disk, markPath: string): Promise<void> {
  const file = await disk.open(markPath, { mode: 'create' });
  await file.close();
  await disk.syncDirectory(dirname(markPath));
}

async function adopt(directory: DataDirectory, generation: Generation, state: RestoredState): Promise<void> {
  // CURRENT comes before the role. After a crash in between, a node with data and no role starts as a
  // primary, whereas one with a role and no data would refuse to start.
  await directory.setCurrent(restoredCurrent(generation, state));
  // Record `closedTable` as a clean shutdown does. If the directory is copied before a node has run on it,
  // that shows the copy to be consistent.
  const closedTable = markOfClosedTable(generation.databasePath);
  await directory.changeIdentity({ kind: 'note', facts: { closedTable, ...state.time } });
  await directory.changeIdentity({ kind: 'founded' });
}
