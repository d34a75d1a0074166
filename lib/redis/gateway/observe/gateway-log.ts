import { loggedKey } from '../../../env/observe/logged-key.ts';
import type { Clock } from '../../../env/time/clock.ts';

export interface GatewayLog {
  warn(message: string): void;
  info(message: string): void;
}

const PERIOD_MS = 3_600_000;
/**
 * The maximum number of distinct warnings per period. Warnings may quote client input, such as unknown
 * command names, so their number is otherwise unbounded.
 */
const WARNINGS_MAX = 1_000;
/** A warning may repeat an error reply, also one of the primary, which names a collection as in `the hash 'KEY'`. */
const COLLECTION_KEY = /(?<=\bthe (?:hash|set|zset|list|stream) ').*(?=')/;

/** Returns a function that logs at most one warning an hour per topic. The topic defaults to the message. */
export function throttledWarnings(clock: Clock, log: GatewayLog): (message: string, topic?: string) => void {
  const logged = new Set<string>();
  return (message, topic = message) => {
    if (logged.has(topic) || logged.size === WARNINGS_MAX) return;
    if (logged.size === 0) clock.setTimer(PERIOD_MS, () => logged.clear());
    logged.add(topic);
    log.warn(message.replace(COLLECTION_KEY, loggedKey));
  };
}
