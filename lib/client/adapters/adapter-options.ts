import { Client, type ConnectOptions, connect } from '../client.ts';

/** The URLs of nodes, or a client that the program has already, such as an embedded replica. */
export type Cluster = string | readonly string[] | Client;

export interface AdapterOptions extends ConnectOptions {
  /**
   * The prefix of all the adapter's keys. Each adapter has a default, so that its `clear` leaves other keys
   * alone.
   */
  readonly prefix?: string;
}

export function clientOf(cluster: Cluster, options: ConnectOptions): Client {
  return cluster instanceof Client ? cluster : connect(cluster, options);
}

/** Converts milliseconds to a `ttl` option. Returns undefined if the key should not expire. */
export function ttlOf(ms: number | undefined): string | undefined {
  return ms === undefined || ms === 0 || !Number.isFinite(ms) ? undefined : `${Math.max(1, Math.ceil(ms))}ms`;
}
