import type { FailoverStatus } from '../../lib/protocol/failover-document.ts';

/** Returns the status of a cluster with the primary `p` and the replica `r`, which has these obstacles. */
export function failoverStatus(...obstacles: FailoverStatus['obstacles']): FailoverStatus {
  return {
    arbiter: 'etcd://arbiter/shop',
    isPossible: obstacles.length === 0,
    obstacles,
    isPaused: obstacles.some(({ kind }) => kind === 'paused'),
    record: { sequence: 2, epochNumber: 1, primaryNodeId: 'p', holders: ['p', 'r'] },
  };
}
