/** The key in which Redis gateways store `notify-keyspace-events`. Eviction spares it, and an undo warns of it. */

/** The key follows the gateways' prefix. No client's channel maps to it. */
export const EVENT_FLAGS_SUFFIX = 'channels/~shiplog-long/notify-keyspace-events';

export function isGatewaySetting(key: string): boolean {
  return key.endsWith(EVENT_FLAGS_SUFFIX);
}
