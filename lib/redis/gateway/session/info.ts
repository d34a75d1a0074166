/**
 * The INFO command. Fields that also exist in Redis have Redis' names, so that exporters and GUIs find them.
 */
import { totalmem } from 'node:os';
import { KIB, MIB } from '../../../base/limits.ts';
import { GATEWAY_LIMITS } from '../limits.ts';
import type { GatewayFigures } from '../observe/gateway-stats.ts';
import type { Traffic } from '../observe/traffic-rates.ts';
import type { Argv } from '../../evaluator/resp/argv.ts';
import { type Reply, bytesOfText, plainText } from '../../evaluator/resp/reply.ts';
import type { Session, GatewayContext } from './session.ts';

/** Client libraries choose their commands by this version. Valkey reports the same number. */
export const REDIS_VERSION = '7.2.4';

type Fields = Readonly<Record<string, string | number>>;
/** Produces one section of INFO. `isNamed` is true if the client passed section names to INFO. */
type Section = (
  figures: GatewayFigures,
  context: GatewayContext,
  isNamed: boolean,
) => Fields | Promise<Fields>;

const SECTIONS: Readonly<Record<string, Section>> = {
  Server: ({ uptimeMs }, { version }) => ({
    redis_version: REDIS_VERSION,
    redis_mode: 'standalone',
    arch_bits: process.arch === 'arm' || process.arch === 'ia32' ? 32 : 64,
    process_id: process.pid,
    shiplog_version: version,
    uptime_in_seconds: Math.floor(uptimeMs / 1_000),
    uptime_in_days: Math.floor(uptimeMs / 86_400_000),
  }),
  Clients: ({ connections, blockedClients, subscriptions }, { sessions }) => ({
    connected_clients: connections,
    blocked_clients: blockedClients,
    tracking_clients: sessions().filter(({ tracker }) => tracker.options !== undefined).length,
    watching_clients: sessions().filter(({ watched }) => watched.size > 0).length,
    pubsub_clients: subscriptions.subscribers,
    maxclients: GATEWAY_LIMITS.connectionsMax,
  }),
  Memory: memory,
  Persistence: () => ({ loading: 0 }),
  Stats: (figures, { trackedKeys, rates }) => ({
    total_connections_received: figures.acceptedConnections,
    total_commands_processed: [...figures.commands.values()].reduce((sum, { calls }) => sum + calls, 0),
    total_net_input_bytes: figures.receivedBytes,
    total_net_output_bytes: figures.sentBytes,
    ...instantaneous(rates.perSecond()),
    total_error_replies: figures.errorReplies,
    rejected_connections: figures.rejectedConnections,
    evicted_clients: figures.evictedConnections,
    keyspace_hits: figures.hits,
    keyspace_misses: figures.misses,
    pubsub_channels: figures.subscriptions.channels,
    pubsub_patterns: figures.subscriptions.patterns,
    pubsubshard_channels: figures.subscriptions.shardChannels,
    tracking_total_keys: trackedKeys.count,
  }),
  Replication: () => ({ role: 'master', connected_slaves: 0 }),
  CPU: cpu,
  Commandstats: commandStats,
  Cluster: () => ({ cluster_enabled: 0 }),
  Shiplog: ({ nearCache, ...figures }) => ({
    shiplog_reads_available: Number(figures.canRead),
    shiplog_writes_available: Number(figures.canWrite),
    shiplog_outages: figures.outages,
    shiplog_unknown_outcomes: figures.unknownOutcomes,
    shiplog_large_collection_writes: figures.largeCollectionWrites,
    shiplog_refused_collection_writes: figures.refusedCollectionWrites,
    shiplog_near_cache_lease: Number(nearCache.hasLease),
    shiplog_near_cache_refusal: bytesOfText(nearCache.refusal?.replaceAll(/\s+/g, ' ') ?? 'none'),
    shiplog_near_cache_limit: nearCache.limit ?? 'none',
    shiplog_near_cache_keys: nearCache.keyCount,
    shiplog_near_cache_bytes: nearCache.bytes,
    shiplog_near_cache_hits: nearCache.hits,
    shiplog_near_cache_misses: nearCache.misses,
    shiplog_near_cache_recalls: nearCache.recalls,
  }),
  Keyspace: keyspace,
};

/** INFO [section ...] */
export async function info({ context }: Session, args: Argv): Promise<Reply> {
  const wanted = new Set(args.length === 0 ? ['default'] : args.map((name) => name.toLowerCase()));
  const figures = context.figures();
  const texts = [];
  for (const [name, section] of Object.entries(SECTIONS)) {
    const groups = name === 'Commandstats' ? ['all', 'everything'] : ['all', 'everything', 'default'];
    if (![name.toLowerCase(), ...groups].some((each) => wanted.has(each))) continue;
    const fields = Object.entries(await section(figures, context, args.length > 0));
    texts.push([`# ${name}`, ...fields.map(([field, value]) => `${field}:${value}`), ''].join('\r\n'));
  }
  return plainText(texts.join('\r\n'));
}

function memory({ bufferedBytes }: GatewayFigures): Fields {
  const residentBytes = process.memoryUsage.rss();
  const peakBytes = Math.max(residentBytes, KIB * process.resourceUsage().maxRSS);
  const inMebibytes = (bytes: number): string => `${(bytes / MIB).toFixed(2)}M`;
  return {
    used_memory: residentBytes,
    used_memory_human: inMebibytes(residentBytes),
    used_memory_rss: residentBytes,
    used_memory_rss_human: inMebibytes(residentBytes),
    used_memory_peak: peakBytes,
    used_memory_peak_human: inMebibytes(peakBytes),
    total_system_memory: totalmem(),
    total_system_memory_human: inMebibytes(totalmem()),
    // The ratio of `used_memory_rss` to `used_memory`.
    mem_fragmentation_ratio: '1.00',
    mem_clients_normal: bufferedBytes,
    maxmemory: 0,
    maxmemory_human: '0B',
    maxmemory_policy: 'noeviction',
  };
}

function instantaneous({ commands, receivedBytes, sentBytes }: Traffic): Fields {
  return {
    instantaneous_ops_per_sec: Math.round(commands),
    instantaneous_input_kbps: (receivedBytes / KIB).toFixed(2),
    instantaneous_output_kbps: (sentBytes / KIB).toFixed(2),
  };
}

function cpu(): Fields {
  const { system, user } = process.cpuUsage();
  return { used_cpu_sys: (system / 1e6).toFixed(6), used_cpu_user: (user / 1e6).toFixed(6) };
}

function commandStats({ commands }: GatewayFigures): Fields {
  const lines = [...commands].map(([name, { calls, failures, durationMs }]) => {
    const totalUs = Math.round(durationMs * 1_000);
    const time = `usec=${totalUs},usec_per_call=${(totalUs / calls).toFixed(2)}`;
    // Exporters parse these fields by position, so `rejected_calls` must be present. Such calls count as
    // failed here.
    return [`cmdstat_${name}`, `calls=${calls},${time},rejected_calls=0,failed_calls=${failures}`] as const;
  });
  return Object.fromEntries(lines);
}

/** A plain INFO does not wait for fresh key counts, because some applications send it on every page view. */
async function keyspace(
  _figures: GatewayFigures,
  { census }: GatewayContext,
  isNamed: boolean,
): Promise<Fields> {
  const fields: Record<string, string> = {};
  for (const [index, { keyCount, expiringCount, meanTtlMs }] of await census.counts({ mayWait: isNamed })) {
    if (keyCount > 0) fields[`db${index}`] = `keys=${keyCount},expires=${expiringCount},avg_ttl=${meanTtlMs}`;
  }
  return fields;
}
