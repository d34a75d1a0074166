/** The counters behind INFO and the metrics. They count from the start of this gateway. */
import type { NearCacheFigures } from '../near-cache/near-cache.ts';

export interface CommandStats {
  calls: number;
  failures: number;
  /** The total execution time. The time of a pipeline is divided evenly among its commands. */
  durationMs: number;
}

export interface GatewayCounts {
  acceptedConnections: number;
  rejectedConnections: number;
  /** The connections that were closed because they held too much memory. */
  evictedConnections: number;
  receivedBytes: number;
  sentBytes: number;
  /** The number of keys that read commands have found (`keyspace_hits` in INFO). */
  hits: number;
  misses: number;
  errorReplies: number;
  unknownOutcomes: number;
  outages: number;
  /** The writes that left a collection above half of its size limit. */
  largeCollectionWrites: number;
  refusedCollectionWrites: number;
  /** The popped elements that were pushed back, because their client had stopped waiting. */
  returnedElements: number;
  /** The pops whose elements may have been neither delivered nor pushed back. */
  lostElements: number;
  /** A message counts once for each subscriber that receives it. */
  deliveredMessages: number;
  /** The subscribers that were disconnected because they may have missed messages. */
  lostSubscribers: number;
}

export interface SubscriptionFigures {
  /** The connections that have a subscription. */
  readonly subscribers: number;
  readonly channels: number;
  readonly patterns: number;
  readonly shardChannels: number;
}

export interface GatewayFigures extends Readonly<GatewayCounts> {
  readonly uptimeMs: number;
  readonly connections: number;
  readonly blockedClients: number;
  readonly bufferedBytes: number;
  readonly bufferedBytesMax: number;
  readonly canRead: boolean;
  readonly canWrite: boolean;
  readonly commands: ReadonlyMap<string, Readonly<CommandStats>>;
  readonly nearCache: NearCacheFigures;
  readonly subscriptions: SubscriptionFigures;
}

export const NO_NEAR_CACHE: NearCacheFigures = {
  hits: 0,
  misses: 0,
  recalls: 0,
  keyCount: 0,
  bytes: 0,
  hasLease: false,
  refusal: 'the gateway was started with --no-near-cache',
  limit: undefined,
};

export class GatewayStats {
  readonly counts: GatewayCounts = {
    acceptedConnections: 0,
    rejectedConnections: 0,
    evictedConnections: 0,
    receivedBytes: 0,
    sentBytes: 0,
    hits: 0,
    misses: 0,
    errorReplies: 0,
    unknownOutcomes: 0,
    outages: 0,
    largeCollectionWrites: 0,
    refusedCollectionWrites: 0,
    returnedElements: 0,
    lostElements: 0,
    deliveredMessages: 0,
    lostSubscribers: 0,
  };
  readonly commands = new Map<string, CommandStats>();

  noteReads({ hits = 0, misses = 0 }: Partial<Pick<GatewayCounts, 'hits' | 'misses'>>): void {
    this.counts.hits += hits;
    this.counts.misses += misses;
  }

  /** Counts a call of a command. `name` must be a known command, to bound the number of metric series. */
  noteCall(name: string, durationMs: number, hasFailed: boolean): void {
    let stats = this.commands.get(name);
    if (stats === undefined) {
      stats = { calls: 0, failures: 0, durationMs: 0 };
      this.commands.set(name, stats);
    }
    stats.calls += 1;
    stats.durationMs += durationMs;
    if (hasFailed) stats.failures += 1;
  }
}
