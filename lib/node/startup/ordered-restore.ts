/**
 * Carries out the option `restore` on a node that would otherwise found an empty cluster.
 *
 * 1. Check that the order still holds.
 * 2. Restore the table into a generation that is not current yet.
 * 3. Check that the old cluster is dead. This comes after the download, during which its machines may return.
 * 4. Swap the old cluster's leader record for a provisional one, which names the new cluster and epoch 0.
 * 5. Make the generation current. The node then opens its first epoch, and writes that into the record.
 *
 * After a crash before step 5, the node has no data and begins again.
 */
import type { Catalog } from '../../archive/catalog.ts';
import { findCatalog, loadCatalogs } from '../../archive/load-catalog.ts';
import { spanOf } from '../../archive/restore-plan.ts';
import { type RestoreOrder, findLaterWriter } from '../../archive/restore/restore-order.ts';
import { ShiplogError, assert } from '../../base/errors.ts';
import { findCluster, readLeaderRecord } from './find-cluster.ts';
import { refuseIfAnswering, refuseIfObjecting } from './signs-of-life.ts';
import { CALL_TIMEOUT_MS, callArbiter } from '../../cluster/record/call-arbiter.ts';
import {
  type LeaderRecord,
  REPLACED_CLUSTERS_MAX,
  encodeLeaderRecord,
} from '../../cluster/record/leader-record.ts';
import { NEVER_PAUSED } from '../../cluster/record/pause.ts';
import { randomId } from '../../env/random.ts';
import { parsePosition } from '../../protocol/position.ts';
import type { Current, DataDirectory, Generation } from '../../storage/directory/data-directory.ts';
import { type RestoredState, restoredCurrent } from '../../storage/directory/restore.ts';
import type { NodeOptions } from '../node-options.ts';

export const RESTORE_ADVICE =
  'If all machines have lost their data, bring it back from the archive: ' +
  'run `shiplog init restore`, and install its folders';

export class OrderedRestore {
  readonly #node: NodeOptions;
  readonly #directory: DataDirectory;
  readonly #order: RestoreOrder;
  readonly #signal: AbortSignal;

  constructor(node: NodeOptions, directory: DataDirectory, signal: AbortSignal) {
    assert(node.restore !== undefined && node.archive !== undefined, 'a restore has an order and an archive');
    this.#node = node;
    this.#directory = directory;
    this.#order = node.restore.order;
    this.#signal = signal;
  }

  /**
   * Gives the data directory its data. If the order was carried out earlier, and that cluster runs, it returns
   * the URL of a node to follow instead.
   * @throws ShiplogError `bad-config` if the order is invalid, or the old cluster lives; `no-primary`.
   */
  async run(): Promise<string | undefined> {
    const node = this.#node;
    const { arbiter, environment } = node;
    const found = arbiter && (await readLeaderRecord(node, arbiter));
    const record = found?.record;
    if (record !== undefined && isCarriedOut(this.#order, record)) {
      const url = await findCluster(node, arbiter!, RESTORE_ADVICE);
      if (url === undefined) throw recordChanged();
      return url;
    }
    await this.#refuseVoidOrder(record);
    // The download may take longer than systemd waits for a start.
    node.onWaitForCluster?.();
    const { current, time } = await this.#download();
    if (record !== undefined) await refuseIfAnswering(record, node);
    if (arbiter !== undefined) {
      const oldId = record?.clusterId ?? this.#order.fromClusterId;
      await refuseIfObjecting(oldId, { arbiter, environment, stopping: this.#signal });
    }
    await this.#refuseVoidOrder(record);
    if (arbiter !== undefined) await this.#reserve(found?.version ?? null, record);
    if (time !== undefined) await this.#directory.changeIdentity({ kind: 'note', facts: time });
    await this.#directory.setCurrent(current);
    node.logger.info('restored a cluster from the archive', { clusterId: current.clusterId });
    return undefined;
  }

  async #refuseVoidOrder(record: LeaderRecord | undefined): Promise<void> {
    const catalogs = await loadCatalogs(this.#node.archive!.store, { signal: this.#signal });
    const writer = findLaterWriter(this.#order, catalogs, record?.clusterId);
    if (writer !== undefined) {
      throw new ShiplogError(
        'bad-config',
        `the option restore is out of date: cluster ${writer} has archived writes since it was made. ` +
          `Start a node that has its data. ${RESTORE_ADVICE}`,
      );
    }
    if (record !== undefined && !belongsToArchive(record, catalogs)) {
      throw new ShiplogError(
        'bad-config',
        `the arbiter holds the record of cluster ${record.clusterId}, which is not in this archive: ` +
          'give the restored cluster a place of its own in the arbiter',
      );
    }
  }

  async #download(): Promise<{ readonly current: Current; readonly time: RestoredState['time'] }> {
    const { archive, restore, logger, environment } = this.#node;
    const { newClusterId, fromClusterId, position } = this.#order;
    const { store } = archive!;
    const signal = this.#signal;
    logger.info('this node restores a cluster from the archive', { fromClusterId, position });
    const catalog = await findCatalog(store, { cluster: fromClusterId, signal });
    const ordered = { kind: 'position', position: parsePosition(position)! } as const;
    // Only a restore without a moment inherits the corrections of the clock that followed the last write.
    const isLastWrite =
      spanOf(catalog)?.throughLsn === ordered.position.lsn && catalog.history.contains(ordered.position);
    const moment = isLastWrite ? undefined : ordered;
    let generation: Generation | undefined;
    const table = await restore!.restoreTable(
      { store, catalog, moment, signal, environment },
      async (write) => {
        generation = await this.#directory.newGeneration();
        return write({ databasePath: generation.databasePath, clusterId: newClusterId });
      },
    );
    for (const warning of table.warnings) logger.warn(warning);
    logger.info('the table is complete: checking that the old cluster is gone', { keyCount: table.rowCount });
    return { current: restoredCurrent(generation!, table), time: table.time };
  }

  async #reserve(version: string | null, old: LeaderRecord | undefined): Promise<void> {
    const { arbiter, environment, advertiseUrl } = this.#node;
    const { newClusterId, fromClusterId } = this.#order;
    const { nodeId } = this.#directory.identity;
    const replaced = new Set([fromClusterId, ...(old === undefined ? [] : clusterIdsIn(old))]);
    replaced.delete(newClusterId);
    const text = encodeLeaderRecord({
      clusterId: newClusterId,
      sequence: 0,
      nonce: randomId(environment.random),
      epoch: { number: 0, id: randomId(environment.random) },
      primary: nodeId,
      holders: [nodeId],
      pause: NEVER_PAUSED,
      urls: [advertiseUrl],
      replaces: [...replaced].slice(0, REPLACED_CLUSTERS_MAX),
    });
    const { kind } = await callArbiter(
      environment.clock,
      CALL_TIMEOUT_MS,
      (signal) => arbiter!.compareAndSwap(version, text, signal),
      this.#signal,
    );
    if (kind === 'conflict') throw recordChanged();
  }
}

function isCarriedOut({ newClusterId }: RestoreOrder, record: LeaderRecord): boolean {
  const isOwnReservation = record.clusterId === newClusterId && record.epoch.number === 0;
  return !isOwnReservation && clusterIdsIn(record).includes(newClusterId);
}

function belongsToArchive(record: LeaderRecord, catalogs: readonly Catalog[]): boolean {
  return catalogs.some(({ clusterId }) => clusterIdsIn(record).includes(clusterId));
}

function clusterIdsIn({ clusterId, replaces = [] }: LeaderRecord): readonly string[] {
  return [clusterId, ...replaces];
}

function recordChanged(): ShiplogError {
  return new ShiplogError(
    'no-primary',
    "the arbiter's record has changed during the restore: start this node again",
  );
}
