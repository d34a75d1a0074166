import { Client, type ConnectOptions, connect } from '../client.ts';

/**
 * The cluster that an adapter uses: the URLs of its nodes, or an existing client such as an embedded replica.
 */
export type Cluster = string | readonly string[] | Client;

export interface AdapterOptions extends ConnectOptions {
  /**
   * The adapter puts this prefix before all its keys. By default each adapter has its own prefix. This keeps
   * the adapter's `clear` from deleting unrelated keys in the cluster.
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
