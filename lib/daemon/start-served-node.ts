/** Wires a node to its Redis support and its HTTP listener, for `shiplog serve` and the embedded replica. */
import { resolve } from 'node:path';
import { restoreTable } from '../archive/restore/restore-archive.ts';
import { BodyBudget } from '../base/body-budget.ts';
import { LIMITS } from '../base/limits.ts';
import { createMetrics } from '../env/observe/prometheus-metrics.ts';
import { AccessGuard } from '../http/access/access-guard.ts';
import { CertificateGuard } from '../http/access/certificate-guard.ts';
import { WriteGuard } from '../http/access/write-guard.ts';
import { createApp } from '../http/app.ts';
import { HttpListener } from '../http/connection/listener.ts';
import { OpenStreams } from '../http/connection/open-streams.ts';
import { CallAccounting } from '../http/data/call-accounting.ts';
import { DataCalls } from '../http/data/data-calls.ts';
import { hasLostOrigin } from '../http/middleware/cross-origin-reads.ts';
import { SlowCalls } from '../http/traffic/slow-calls.ts';
import { TrafficMeter } from '../http/traffic/traffic-meter.ts';
import type { LiveNodeOptions } from '../node/live-options.ts';
import { Node } from '../node/node.ts';
import type { AccessToken } from '../protocol/access-token.ts';
import { quotasOf } from '../protocol/quota.ts';
import { RedisSupport } from '../redis/primary/redis-support.ts';
import { redisCalls, redisRoutes } from '../redis/routes/redis-routes.ts';
import { memoryScale } from '../env/memory-limit.ts';
import { sqliteStores } from '../storage/store-provider.ts';
import { openConfiguredArbiter } from './arbiter/configured-arbiter.ts';
import { openConfiguredArchive } from './archive/configured-archive.ts';
import { CertificateCheck } from './certificate-check.ts';
import { boundsIn } from '../config/eviction-option.ts';
import { type Config, urlOf } from '../config/schema.ts';
import { expiryOf } from '../config/tls-files.ts';
import { findPort } from './find-port.ts';
import type { ServeInput, ServedNode } from './served-node.ts';

export async function startServedNode({
  config,
  tokens,
  tls,
  name,
  version,
  environment,
  logger,
  variables,
  neverTakesOver,
  onWaitForCluster,
  onMigration,
}: ServeInput): Promise<ServedNode & { readonly node: Node }> {
  const { clock } = environment;
  let tlsInUse = tls;
  const certificateCheck = new CertificateCheck(clock, config.certificateMargin);
  certificateCheck.watch(config, () => tlsInUse);
  // Arbiter and archive open no connection before the node uses them, so a failed start has nothing to close.
  const arbiter = await openConfiguredArbiter(config, environment, variables, certificateCheck);
  const archive = await openConfiguredArchive(config, environment, variables, logger);
  // Determine and check the port before opening the data directory, for two reasons:
  // - Opening an empty directory can create a new cluster. That must not happen if the port is taken.
  // - The node needs its own URL to start, and port 0 ("any free port") must first become a real number.
  const port = await findPort({ host: config.host, port: config.port, clock, logger });
  const metrics = createMetrics({ clock });
  const localUrl = urlOf({ ...config, port });
  const advertiseUrl = config.advertise ?? localUrl;
  const requestBodies = new BodyBudget(config.requestBodiesBytesMax);
  let access = new AccessGuard(tokens);
  let peerTokens = peerTokensIn(tokens);
  let live = { ...liveOptions(config), quotas: quotasOf(tokens) };
  const certificates = tls.clientCas === undefined ? undefined : new CertificateGuard(clock);
  const node = await Node.start({
    environment,
    logger,
    metrics,
    stores: sqliteStores({
      idempotencyBounds: { keptMs: config.idempotencyMs, countMax: config.idempotencyKeysMax },
      onMigration,
    }),
    version,
    name,
    // Make the path absolute. `shiplog status` shows it, and users paste it into commands that they may run
    // from another directory.
    dataDirectory: resolve(config.dataDir),
    advertiseUrl,
    follow: config.follow,
    peers: config.peers,
    firstPrimary: config.firstPrimary,
    onWaitForCluster,
    isNewCluster: config.newCluster,
    restore: config.restore && { order: config.restore, restoreTable },
    arbiter,
    failoverAfterMs: config.failoverAfterMs,
    failoverPriority: config.failoverPriority,
    restartGraceMs: config.restartGraceMs,
    streamEarly: config.streamEarly,
    readReplica: config.readReplica,
    neverTakesOver,
    replicaWrites: config.replicaWrites,
    segmentBytes: config.segmentBytes,
    logTouchedValues: config.logTouchedValues,
    checkpointOperations: config.checkpointOperations,
    cacheBytes: config.cacheBytes,
    memoryScale: memoryScale(),
    checkpointIntervalMs: config.checkpointIntervalMs,
    scrubIntervalMs: config.scrubIntervalMs,
    retention: {
      bytesMin: config.retentionBytesMin,
      msMin: config.retentionMsMin,
      bytesMax: config.retentionBytesMax,
      msMax: config.retentionMsMax,
    },
    archive: archive?.options,
    requestBodyBytes: () => requestBodies.usedBytes,
    peerTokens: () => peerTokens,
    triesDisk: true,
    checkSources: [certificateCheck],
    createExtension: (host) => new RedisSupport(host),
    live,
  });
  const meter = new TrafficMeter(environment);
  meter.setTokens(access.labels);
  const slowCalls = new SlowCalls(clock, logger);
  slowCalls.thresholdMs = config.slowCallMs;
  metrics.readTrafficFrom(() => ({ byToken: meter.totals(), slowCallCount: slowCalls.count }));
  const accounting = new CallAccounting(meter, slowCalls, node.writes);
  const redis = RedisSupport.of(node);
  const extension = redisCalls(redis);
  const calls = new DataCalls({ node, extension, accounting, clock, logger, requestBodies, metrics });
  const streams = new OpenStreams();
  const guardOf = ({ allowedHosts, allowedOrigins }: Config): WriteGuard =>
    new WriteGuard([...allowedHosts, config.host, new URL(advertiseUrl).host], allowedOrigins);
  let guard = guardOf(config);
  const cutRevokedStreams = (): void =>
    streams.cutUnless((request) => access.allowsStill(request) && !hasLostOrigin(request, guard));
  let { bodyIdleMs } = config;
  const app = createApp({
    node,
    clock,
    logger,
    guard: () => guard,
    access: () => access,
    certificates,
    requestBodies,
    calls,
    accounting,
    streams,
    addedRoutes: redisRoutes(redis, clock),
    bodyIdleMs: () => bodyIdleMs,
  });
  const listener = new HttpListener({
    host: config.host,
    port,
    ...app,
    streams,
    clock,
    logger,
    limits: {
      connectionsMax: config.connectionsMax,
      connectionsPerAddressMax: config.connectionsPerAddressMax,
      waitingRequestsMax: config.waitingRequestsMax,
    },
    tls,
    certificates,
    fast: { calls, guard: () => guard, access: () => access },
  });
  metrics.readRequestsFrom(() => listener.counts);
  metrics.readCertificateExpiryFrom(() => tlsInUse.identity && expiryOf(tlsInUse.identity));
  const stopNode = async (): Promise<void> => {
    try {
      await node.stop();
    } finally {
      metrics.close();
      await arbiter?.close();
      await archive?.close();
    }
  };
  try {
    await listener.listen();
    await node.takeUpRole();
  } catch (error) {
    node.beginStop();
    await stopNode();
    throw error;
  }
  return {
    node,
    url: localUrl,
    get role() {
      return node.role;
    },
    failed: node.failed,
    untilSuccessor: (waitMsMax) => node.admin.untilSuccessor(waitMsMax),
    resign: (timeoutMs) => node.admin.resign(timeoutMs),
    proveAlive: () => node.proveAlive(),
    applyConfig: (changed) => {
      live = { ...live, ...liveOptions(changed) };
      node.reconfigure(live);
      slowCalls.thresholdMs = changed.slowCallMs;
      guard = guardOf(changed);
      cutRevokedStreams();
      bodyIdleMs = changed.bodyIdleMs;
    },
    applyTokens: (changed) => {
      access = new AccessGuard(changed, access);
      meter.setTokens(access.labels);
      peerTokens = peerTokensIn(changed);
      live = { ...live, quotas: quotasOf(changed) };
      node.reconfigure(live);
      cutRevokedStreams();
      listener.cutUnless((request) => access.allowsStill(request));
    },
    applyTls: (changed) => {
      tlsInUse = changed;
      listener.replaceCredentials(changed);
    },
    stop: async () => {
      // Let the requests in flight finish before stopping the node, because they may be writes that still
      // wait for the log to be synced.
      await listener.close({ graceMs: LIMITS.stopGraceMs, endStreams: () => node.beginStop() });
      await stopNode();
    },
  };
}

/** Returns the replication tokens, which this node sends to its peers. */
function peerTokensIn(tokens: readonly AccessToken[] = []): readonly string[] {
  return tokens.filter(({ scope }) => scope === 'replication').map(({ secret }) => secret);
}

function liveOptions(config: Config): LiveNodeOptions {
  const { readyLagMs, forwardTimeoutMs, queueBytesMax, ackDefault, ackMinimum } = config;
  const bounds = boundsIn(config.evict);
  return {
    readyLagMs,
    forwardTimeoutMs,
    queueBytesMax,
    ackDefault,
    ackMinimum,
    readDefault: config.readDefault,
    bounds,
    runsRedisCommands: config.runRedisCommands,
    showsQueueNames: config.showQueueNames,
    queueKeys: config.queueKeys,
    queueStuckMs: config.queueStuckMs,
  };
}
