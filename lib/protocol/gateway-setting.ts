/** The keys that Redis gateways store for themselves, each behind their prefix. Eviction spares them. */

/** Holds `notify-keyspace-events`, so an undo warns of it. No client's channel maps to it. */
export const EVENT_FLAGS_SUFFIX = 'channels/~shiplog-long/notify-keyspace-events';
/** Keeps other sites' flushes away from the prefix (redis/gateway/store/site-marks). */
export const SITE_MARK_SUFFIX = '~shiplog-site';

export function isGatewaySetting(key: string): boolean {
  return key.endsWith(EVENT_FLAGS_SUFFIX);
}
