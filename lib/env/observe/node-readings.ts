/** Names a node's gauges for Prometheus. */
import { type MetricReading, secondsOf } from './metric-reading.ts';
import type { NodeGauges } from './metrics.ts';

export function nodeReadings(node: NodeGauges): readonly MetricReading[] {
  const { followers, checks, quotas, bounds, failover } = node;
  return [
    ['shiplog_primary', '1 while this node is the primary, 0 while it is a replica.', node.isPrimary],
    ['shiplog_epoch_number', 'Number of the current epoch.', node.epochNumber],
    ['shiplog_appended_lsn', 'LSN of the last operation in the log file, synced or not.', node.appendedLsn],
    ['shiplog_durable_lsn', 'LSN of the last operation that survives a power cut.', node.durableLsn],
    ['shiplog_visible_lsn', 'LSN of the last operation that reads show.', node.visibleLsn],
    ['shiplog_applied_lsn', 'LSN of the last operation in the store.', node.appliedLsn],
    [
      'shiplog_checkpointed_lsn',
      'LSN of the last operation that the store holds without the log.',
      node.checkpointedLsn,
    ],
    ['shiplog_queue_operations', 'Operations that wait to be written to the log.', node.queueOperations],
    ['shiplog_queue_bytes', 'Bytes of operations that wait to be written to the log.', node.queueBytes],
    [
      'shiplog_unapplied_bytes',
      'Bytes of visible operations that the store does not have yet.',
      node.unappliedBytes,
    ],
    ['shiplog_log_bytes', 'Bytes of all segments of the log.', node.logBytes],
    ['shiplog_log_segments', 'Number of segments of the log.', node.segmentCount],
    [
      'shiplog_table_keys',
      'Keys in the table when they were last counted. Absent while unknown.',
      node.keyCount,
    ],
    ['shiplog_table_bytes', 'Bytes of the table, with its indexes.', node.tableBytes],
    ['shiplog_cache_bytes', 'Bytes of memory that the read cache uses.', node.cacheBytes],
    ['shiplog_cache_complete', '1 if the read cache has the whole table.', Number(node.isCacheComplete)],
    [
      'shiplog_salvage_files',
      'Files with writes that a failover left behind, and that wait for a decision.',
      node.salvageFileCount,
    ],
    [
      'shiplog_disk_used_bytes',
      'Bytes of the disk that the table and the log of this node take.',
      node.diskUsedBytes,
    ],
    [
      'shiplog_disk_free_bytes',
      'Bytes that are free on the disk of the data directory. Absent while unknown.',
      node.diskFreeBytes,
    ],
    [
      'shiplog_clock_offset_seconds',
      "Seconds by which the cluster's time is ahead of this machine's clock. Absent while unknown.",
      secondsOf(node.clockOffsetMs),
    ],
    ['shiplog_request_body_bytes', 'Bytes reserved for the bodies of writes.', node.requestBodyBytes],
    [
      'shiplog_table_sound',
      '1 while the table is what the log made of it, 0 where it is damaged. ' +
        'Absent while that could not be checked.',
      node.isTableSound,
    ],
    [
      'shiplog_in_step',
      '1 while reads show all that was answered at ack=step, else 0. Absent on a node that is never in step.',
      node.isInStep,
    ],
    [
      'shiplog_upstream_lag_operations',
      'On a replica: operations behind the primary, as its last heartbeat told. Absent while unknown.',
      node.upstreamLagOperations,
    ],
    [
      'shiplog_upstream_lag_seconds',
      'On a replica: seconds behind the primary, as its last heartbeat told. Absent while unknown.',
      node.upstreamLagSeconds,
    ],
    [
      'shiplog_follower_connected',
      '1 while the follower has a live stream, otherwise 0.',
      followers.map(({ name, connected }) => [{ follower: name }, connected]),
    ],
    [
      'shiplog_follower_lag_operations',
      'Durable operations that the follower has not confirmed.',
      followers.map(({ name, lagOperations }) => [{ follower: name }, lagOperations]),
    ],
    [
      'shiplog_follower_lag_bytes',
      'Bytes of log that the follower has not confirmed.',
      followers.map(({ name, lagBytes }) => [{ follower: name }, lagBytes]),
    ],
    [
      'shiplog_follower_lag_seconds',
      'Seconds that the follower is behind.',
      followers.map(({ name, lagSeconds }) => [{ follower: name }, lagSeconds]),
    ],
    [
      'shiplog_follower_table_sound',
      "The follower's own shiplog_table_sound. Absent while unknown.",
      followers.map(({ name, isTableSound }) => [{ follower: name }, isTableSound]),
    ],
    [
      'shiplog_check',
      "1 for the verdict of each of this node's checks: ok, failed or unknown.",
      checks.map(({ name, verdict }) => [{ check: name, verdict }, 1]),
    ],
    [
      'shiplog_check_age_seconds',
      'Seconds since each check was last tried.',
      checks.map(({ name, ageMs }) => [{ check: name }, secondsOf(ageMs)]),
    ],
    [
      'shiplog_quota_bytes',
      'Bytes that the quota of each token allows.',
      quotas.map(({ name, quotaBytes }) => [{ token: name }, quotaBytes]),
    ],
    [
      'shiplog_quota_used_bytes',
      'Bytes of keys and values under the prefixes of each token with a quota.',
      quotas.map(({ name, usedBytes }) => [{ token: name }, usedBytes]),
    ],
    [
      'shiplog_quota_refusals_total',
      'Requests that this node refused with quota-exceeded.',
      quotas.map(({ name, refusals }) => [{ token: name }, refusals]),
    ],
    [
      'shiplog_eviction_bound_bytes',
      'Bytes above which the primary evicts keys under each prefix.',
      bounds.map(({ prefix, boundBytes }) => [{ prefix }, boundBytes]),
    ],
    [
      'shiplog_eviction_used_bytes',
      'Bytes of keys and values under each prefix with a bound.',
      bounds.map(({ prefix, usedBytes }) => [{ prefix }, usedBytes]),
    ],
    [
      'shiplog_keys_evicted_total',
      'Keys that this node evicted as the primary.',
      bounds.map(({ prefix, evictedKeys }) => [{ prefix }, evictedKeys]),
    ],
    [
      'shiplog_failover_possible',
      '1 while a replica could take over from the primary, else 0. Absent without an arbiter.',
      failover?.isPossible,
    ],
    [
      'shiplog_failover_obstacle',
      '1 for each kind of obstacle that prevents an automatic failover now.',
      failover?.obstacles.map(({ kind }) => [{ kind }, 1]),
    ],
    [
      'shiplog_failover_holders',
      'Nodes that have every acknowledged write, including the primary. Absent while unknown.',
      failover?.record?.holders.length,
    ],
    ...archiveReadings(node),
  ];
}

function archiveReadings({ archive }: NodeGauges): readonly MetricReading[] {
  const since = archive?.restorableSince ?? null;
  const readings: readonly MetricReading[] = [
    [
      'shiplog_archive_age_seconds',
      'Seconds for which the oldest write that the archive can not restore has been waiting.',
      secondsOf(archive?.ageMs),
    ],
    [
      'shiplog_archive_failing',
      '1 while uploads to the archive or its clean-up fail, else 0.',
      archive && archive.error !== null,
    ],
    ['shiplog_archive_gaps', 'Ranges of time in the archive that can not be restored.', archive?.gapCount],
    ['shiplog_archive_bytes', "Bytes of this cluster's objects in the archive.", archive?.sizeBytes],
    [
      'shiplog_archive_restorable_since_timestamp_seconds',
      'The earliest time from which every moment can be restored, in seconds since 1970.',
      since === null ? null : secondsOf(Date.parse(since)),
    ],
  ];
  return readings.map(([name, help, value]) => [
    name,
    `${help} Only a primary with an archive has it.`,
    value,
  ]);
}
