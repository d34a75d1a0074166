/** Warns an operator who has founded an empty cluster, but may have meant to restore one. */
import { countKeys, describeKeys } from '../../archive/count-keys.ts';
import { loadCatalogs } from '../../archive/load-catalog.ts';
import type { ObjectStore } from '../../archive/object-store.ts';
import { isShiplogError } from '../../base/errors.ts';

const NAMED_CLUSTERS_MAX = 3;
const LOCKED = "a cluster that this node's key file can't read";

/** Returns the warning, or undefined if the archive holds no keys of another cluster. */
export async function warningOfEmptyFounding(
  store: ObjectStore,
  ownClusterId: string,
  signal: AbortSignal,
): Promise<string | undefined> {
  const others = await describeOthers(store, ownClusterId, signal).catch((error: unknown) => {
    if (isShiplogError(error, 'archive-key-needed') && error.extra['object'] !== undefined) return [LOCKED];
    throw error;
  });
  if (others.length === 0) return undefined;
  return (
    `this cluster was founded empty, but its archive also holds ${others.join(', and ')}. ` +
    'To get that data back, stop all nodes, and run `shiplog init restore` with --cluster ID'
  );
}

async function describeOthers(
  store: ObjectStore,
  ownClusterId: string,
  signal: AbortSignal,
): Promise<readonly string[]> {
  const others: string[] = [];
  for (const catalog of await loadCatalogs(store, { signal })) {
    if (catalog.clusterId === ownClusterId) continue;
    const count = await countKeys({ store, catalog, signal });
    if (catalog.needsKey === true) others.push(LOCKED);
    else if (count.keyCount > 0 || count.uncountedOperations > 0) {
      others.push(`cluster ${catalog.clusterId} with ${describeKeys(count)}`);
    }
    if (others.length === NAMED_CLUSTERS_MAX) break;
  }
  return others;
}
