/** Warns an operator who has founded an empty cluster, but may have meant to restore one. */
import { countKeys, describeKeys } from '../../archive/count-keys.ts';
import { loadCatalogs } from '../../archive/load-catalog.ts';
import type { ObjectStore } from '../../archive/object-store.ts';

const NAMED_CLUSTERS_MAX = 3;

/** Returns the warning, or undefined if the archive holds no keys of another cluster. */
export async function warningOfEmptyFounding(
  store: ObjectStore,
  ownClusterId: string,
  signal: AbortSignal,
): Promise<string | undefined> {
  const others: string[] = [];
  for (const catalog of await loadCatalogs(store, { signal })) {
    if (catalog.clusterId === ownClusterId) continue;
    const count = await countKeys({ store, catalog, signal });
    if (count.keyCount === 0 && count.uncountedOperations === 0) continue;
    others.push(`cluster ${catalog.clusterId} with ${describeKeys(count)}`);
    if (others.length === NAMED_CLUSTERS_MAX) break;
  }
  if (others.length === 0) return undefined;
  return (
    `this cluster was founded empty, but its archive also holds ${others.join(', and ')}. ` +
    'To get that data back, stop all nodes, and run `shiplog init restore` with --cluster ID'
  );
}
