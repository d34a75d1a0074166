import { ShiplogError } from '../../lib/base/errors.ts';
import type { Machine, MemoryCluster } from './memory-cluster.ts';

/** Makes a running node refuse these paths until it restarts. */
export function withoutRoutes(cluster: MemoryCluster, machine: Machine, ...paths: readonly string[]): void {
  const handler = cluster.handlerOf(machine.node);
  cluster.network.unlisten(machine.url);
  cluster.network.listen(machine.url, async (request) => {
    if (paths.includes(request.target)) throw new ShiplogError('no-such-route', request.target);
    return handler(request);
  });
}
