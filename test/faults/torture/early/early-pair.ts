/** A pair whose primary streams each group early, while it still syncs it. That takes an arbiter. */
import { RovingCluster, type Seat } from '../rig/roving-cluster.ts';
import type { RowContext } from '../runner/row.ts';

export function startEarlyPair(
  { workbench, nodeEnvironment }: RowContext,
  { hasDisks }: { readonly hasDisks: boolean },
): Promise<RovingCluster> {
  return RovingCluster.start({
    workbench,
    nodeEnvironment: {
      ...nodeEnvironment,
      SHIPLOG_ACK_DEFAULT: 'step',
      SHIPLOG_ARBITER: `file://${workbench.path('arbiter')}`,
      // By default, a restarted primary waits 30 s for a replica that is away.
      SHIPLOG_RESTART_GRACE_MS: '1000',
    },
    nodeCount: 2,
    hasLinks: false,
    hasDisks,
  });
}

/** Returns how many groups the seat's process has streamed early. */
export async function groupsStreamedEarly({ url }: Seat): Promise<number> {
  const metrics = await (await fetch(`${url}/metrics`)).text();
  return Number(/^shiplog_groups_streamed_early_total\S* (\d+)/m.exec(metrics)?.[1] ?? 0);
}
