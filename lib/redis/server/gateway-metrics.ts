/** Names a gateway's figures for Prometheus. */
import type { MetricReading } from '../../env/observe/metric-reading.ts';
import type { CommandStats, GatewayFigures } from '../gateway/observe/gateway-stats.ts';

export function gatewayMetrics(figures: GatewayFigures): readonly MetricReading[] {
  const { nearCache } = figures;
  const perCommand = (valueOf: (stats: CommandStats) => number) =>
    [...figures.commands].map(([command, stats]) => [{ command }, valueOf(stats)] as const);
  const readings: readonly MetricReading[] = [
    [
      'available',
      '0 during an outage of this kind of command, otherwise 1.',
      [
        [{ kind: 'reads' }, figures.canRead],
        [{ kind: 'writes' }, figures.canWrite],
      ],
    ],
    ['outages_total', 'Outages that have begun.', figures.outages],
    ['unknown_outcomes_total', 'Failed writes that may have happened.', figures.unknownOutcomes],
    ['commands_total', 'Commands that were run.', perCommand(({ calls }) => calls)],
    ['command_failures_total', 'Commands that failed.', perCommand(({ failures }) => failures)],
    ['command_seconds_total', 'Time that commands took.', perCommand(({ durationMs }) => durationMs / 1_000)],
    ['error_replies_total', 'Error replies of any kind.', figures.errorReplies],
    [
      'large_collection_writes_total',
      'Writes that left a collection above half of its limit.',
      figures.largeCollectionWrites,
    ],
    [
      'refused_collection_writes_total',
      'Writes that would have taken a collection beyond its limit.',
      figures.refusedCollectionWrites,
    ],
    ['hits_total', 'Keys that reads found.', figures.hits],
    ['misses_total', 'Keys that reads did not find.', figures.misses],
    ['near_cache_hits_total', 'Keys that the near cache has supplied.', nearCache.hits],
    ['near_cache_misses_total', 'Keys that a node has supplied instead.', nearCache.misses],
    ['near_cache_recalls_total', 'Copies that were dropped for a write.', nearCache.recalls],
    ['near_cache_keys', 'Keys in the near cache.', nearCache.keyCount],
    ['near_cache_bytes', 'Memory that the near cache holds.', nearCache.bytes],
    ['near_cache_lease', '1 while the near cache may answer, otherwise 0.', nearCache.hasLease],
    ['blocked_clients', 'Clients that wait in a blocking command.', figures.blockedClients],
    ['returned_elements_total', 'Elements put back because their client had left.', figures.returnedElements],
    ['lost_elements_total', 'Elements of blocked commands that may be lost.', figures.lostElements],
    ['subscribers', 'Connections that have a subscription.', figures.subscriptions.subscribers],
    ['delivered_messages_total', 'Messages, counted for each subscriber.', figures.deliveredMessages],
    [
      'lost_subscribers_total',
      'Subscribers closed because they would miss messages.',
      figures.lostSubscribers,
    ],
    ['connections', 'Open connections.', figures.connections],
    ['accepted_connections_total', 'Connections accepted.', figures.acceptedConnections],
    ['rejected_connections_total', 'Connections beyond the limit.', figures.rejectedConnections],
    ['evicted_connections_total', 'Connections closed to free memory.', figures.evictedConnections],
    ['received_bytes_total', 'Bytes from clients.', figures.receivedBytes],
    ['sent_bytes_total', 'Bytes to clients.', figures.sentBytes],
    ['buffered_bytes', 'Memory that commands and replies hold.', figures.bufferedBytes],
    ['budget_bytes', 'The budget for commands and replies.', figures.bufferedBytesMax],
    ['resident_memory_bytes', 'Resident memory of the process.', process.memoryUsage.rss()],
    ['uptime_seconds', 'Time since the start.', figures.uptimeMs / 1_000],
  ];
  return readings.map(([name, help, value]) => [`shiplog_gateway_${name}`, help, value]);
}
