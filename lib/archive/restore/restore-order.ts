/**
 * A restore order is what `shiplog init restore` writes into the option `restore`. It stays in the
 * configuration for good, so it describes the archive as the operator saw it, and is invalid once that has
 * changed.
 */
import * as v from 'valibot';
import { ID, WHOLE_NUMBER } from '../../base/schema.ts';
import { parsePosition } from '../../protocol/position.ts';
import type { Catalog } from '../catalog.ts';

export const RESTORE_ORDER = v.strictObject({
  newClusterId: ID,
  fromClusterId: ID,
  /** The position of the last write to restore. */
  position: v.pipe(
    v.string(),
    v.check((text) => parsePosition(text) !== undefined),
  ),
  /** The highest LSN of each cluster in the archive, by the cluster's id. */
  archivedLsns: v.record(ID, WHOLE_NUMBER),
});

export type RestoreOrder = v.InferOutput<typeof RESTORE_ORDER>;

export function archivedLsnsOf(catalogs: readonly Catalog[]): RestoreOrder['archivedLsns'] {
  return Object.fromEntries(catalogs.map((catalog) => [catalog.clusterId, highestLsnOf(catalog)]));
}

/**
 * Returns a cluster that has archived writes since the order was made, which a restore would roll back. Other
 * clusters may share the archive, so only the source, its restores and the cluster in the arbiter count.
 */
export function findLaterWriter(
  order: RestoreOrder,
  catalogs: readonly Catalog[],
  recordedClusterId: string | undefined,
): string | undefined {
  const originOf = (catalog: Catalog | undefined): string | undefined => catalog?.history.epochs[0]?.id;
  const origin = originOf(catalogs.find(({ clusterId }) => clusterId === order.fromClusterId));
  const namedIds = [order.newClusterId, recordedClusterId];
  return catalogs
    .filter((catalog) => originOf(catalog) === origin || namedIds.includes(catalog.clusterId))
    .find((catalog) => highestLsnOf(catalog) > (order.archivedLsns[catalog.clusterId] ?? -1))?.clusterId;
}

function highestLsnOf({ objects }: Catalog): number {
  return objects
    .filter((object) => object.kind !== 'epoch' && object.kind !== 'correction')
    .reduce((highest, object) => Math.max(highest, object.kind === 'log' ? object.lastLsn : object.lsn), 0);
}
