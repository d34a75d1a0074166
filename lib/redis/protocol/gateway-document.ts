/**
 * Each gateway sends a report to `POST /gateways` on each of its nodes. A node keeps the latest ones in memory, and
 * shows them to the console at `GET /gateways`. Nothing else depends on a report, and none reaches the log.
 */

export const GATEWAYS_ROUTE = '/gateways';
export const REPORT_INTERVAL_MS = 3_000;

/** Counts the keys that reads have asked for. */
export interface HitCounts {
  readonly hits: number;
  readonly misses: number;
}

export interface GatewayReport {
  /** The random id of the gateway's process. */
  readonly id: string;
  readonly name: string;
  /** Database N has its keys under this prefix, followed by `N/`. */
  readonly prefix: string;
  readonly connections: number;
  /** The counts below cover this time, which is about a minute. */
  readonly windowMs: number;
  readonly commands: number;
  /** A hit is a key that exists. */
  readonly keyspace: HitCounts;
  /** A hit is a key for which the gateway has asked no node. This is null while the near cache is off or refused. */
  readonly nearCache: HitCounts | null;
}

export interface GatewaysDocument {
  readonly gateways: readonly GatewayReport[];
}
