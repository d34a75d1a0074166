/**
 * The messages of `POST /borrow`, the long poll through which a gateway gets cache leases and invalidations
 * from the primary (see lib/redis/primary/cache-leases/README.md). A receiver ignores unknown fields.
 */

/**
 * The duration of a cache lease. It counts from when the gateway sent the poll whose response grants the
 * lease.
 */
export const CACHE_LEASE_MS = 600;
/** One poll asks to cache at most this many keys, and reports at most as many evicted keys. */
export const POLL_KEYS_MAX = 256;

/** Estimates the memory that the primary needs to track one leased key. */
export function leasedKeyBytesOf(key: string): number {
  return 100 + key.length;
}

/** A gateway's request to cache a key, with the version of the key that it has read. */
export interface Offer {
  readonly key: string;
  /** The position of the key's last write, or null if the key was missing. */
  readonly position: string | null;
  /** The key's expiry time in ms since 1970, or null if it has none. */
  readonly deadlineMs: number | null;
}

export interface CacheLeasePoll {
  /** The random id of the caching gateway's process. */
  readonly borrowerId: string;
  /** The gateway's name, for the primary's log messages. */
  readonly name: string;
  /** The poll's sequence number. Each poll confirms that the gateway has applied the previous response. */
  readonly number: number;
  /** The `basisId` of the previous response. If it is absent, the gateway starts over with an empty cache. */
  readonly basisId?: string | undefined;
  /** If false, the gateway has stopped serving cached values, and releases its lease. */
  readonly wantsLease: boolean;
  /** The number of cache hits since the previous poll. */
  readonly hits: number;
  /** The keys that the gateway has evicted from its cache on its own. */
  readonly returns: readonly string[];
  /** The keys that the gateway asks to cache. */
  readonly offers: readonly Offer[];
}

export interface CacheLeaseUpdate {
  /**
   * All cached keys become invalid when this id changes: in a new epoch, or when a clock correction moves
   * expiry times.
   */
  readonly basisId: string;
  /** The newly leased keys: the gateway asked to cache them, and may serve them from now on. */
  readonly lent: readonly string[];
  /** The invalidations: the keys that the gateway must drop, whether they were leased or only requested. */
  readonly recalls: readonly string[];
  readonly grantsLease: boolean;
  /** The cluster's time, in ms since 1970. */
  readonly timeMs: number;
  /** The gateway's budget for leased keys, as measured by `leasedKeyBytesOf`. */
  readonly shareBytes: number;
  /**
   * True while the gateway is denied new leases because it has delayed writes. It should release its current
   * lease.
   */
  readonly isPenalized: boolean;
}

/** After this response, as after any error, the gateway must drop all its cached keys. */
export interface CacheLeaseRefusal {
  readonly refusal: string;
}

export type CacheLeaseAnswer = CacheLeaseUpdate | CacheLeaseRefusal;
