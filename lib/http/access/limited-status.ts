import type { LimitedStatus, NodeStatus } from '../../protocol/status-document.ts';
import type { Grant } from './grant.ts';

/**
 * Returns what a limited token may see of a node's status. The fields are copied one by one, so that a new
 * field stays hidden until it is added here.
 */
export function limitedStatusOf(
  status: NodeStatus,
  { name, prefixes = [], quotaName }: Grant,
): LimitedStatus {
  return {
    name: status.name,
    nodeId: status.nodeId,
    version: status.version,
    role: status.role,
    readReplica: status.readReplica,
    state: status.state,
    url: status.url,
    dataDirectory: status.dataDirectory,
    clusterId: status.clusterId,
    epoch: status.epoch,
    history: status.history,
    positions: status.positions,
    inStep: status.inStep,
    doubt: status.doubt,
    mayBeDeposed: status.mayBeDeposed,
    readDefault: status.readDefault,
    readBound: status.readBound,
    uptimeMs: status.uptimeMs,
    timeMs: status.timeMs,
    upstream: status.upstream,
    members: status.members,
    followers: status.followers,
    promise: status.promise,
    fence: status.fence,
    failover: status.failover,
    formats: status.formats,
    table: status.table,
    quotas: status.quotas.filter((quota) => quota.name === quotaName),
    tasks: [],
    salvage: [],
    token: { name: name ?? null, prefixes },
  };
}
