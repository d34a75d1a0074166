/** Holds the options that all adapters share, and converts those options for the client. */
import { CodedError } from '../../base/coded-error.ts';
import { parseDuration } from '../../base/duration.ts';
import { Client, type ConnectOptions, type ErrorCode } from '../index.ts';
import { Nodes } from '../nodes.ts';

/** The URLs of the nodes, or an existing client such as an embedded replica. */
export type Cluster = string | readonly string[] | Client;

export interface AdapterOptions extends ConnectOptions {
  /**
   * The prefix of all the adapter's keys. Each kind of adapter has its own default, so that its `clear`
   * deletes no unrelated keys.
   */
  readonly prefix?: string;
}

export type ErrorListener = (error: unknown) => void;

export interface ReportingOptions {
  /** Called with each error that no caller receives, such as the failure of a background write. */
  readonly onError?: ErrorListener | undefined;
}

/** A node refuses a time to live of more than 100 years. */
const TTL_MS_MAX = 100 * 365 * 86_400_000;

/** The adapter has checked its options, which include more than `connect` takes. */
export function clientOf(cluster: Cluster, options: ConnectOptions): Client {
  return isClient(cluster) ? cluster : new Client(new Nodes([cluster].flat(), options));
}

/**
 * Converts a library's time to live to milliseconds. The result is 0 if the key should not expire.
 * @param ttl a number of units, also as a string, or a duration like `1h`.
 * @throws ShiplogError `bad-request` for any other value.
 */
export function lifetimeMsOf(ttl: unknown, unitMs: number): number {
  if (ttl == null || ttl === false) return 0;
  const ms = typeof ttl === 'string' || typeof ttl === 'number' ? Number(ttl) * unitMs : NaN;
  if (!Number.isNaN(ms)) return ms;
  const parsed = typeof ttl === 'string' ? parseDuration(ttl) : '';
  // A duration of `0s` means that the key is due at once, and not that it stays.
  if (typeof parsed === 'number') return Math.max(1, parsed);
  throw new CodedError('bad-request', "ttl is no lifetime, expected a number or a duration like '1h'");
}

/**
 * Returns the client's `ttl` option, capped at what a node accepts, or undefined if the key should not
 * expire.
 */
export function ttlOf(ms: number | undefined): string | undefined {
  if (ms === undefined || ms === 0 || !Number.isFinite(ms)) return undefined;
  return `${Math.min(Math.max(1, Math.ceil(ms)), TTL_MS_MAX)}ms`;
}

/** Returns the code of a client's error, even if the client comes from another copy of this package. */
export function codeOf(error: unknown): ErrorCode | undefined {
  return (error as { readonly code?: ErrorCode } | undefined)?.code;
}

/** This check avoids `instanceof`, because the client may come from another copy of this package. */
function isClient(cluster: Cluster): cluster is Client {
  return typeof (cluster as Partial<Client> | undefined)?.entry === 'function';
}
