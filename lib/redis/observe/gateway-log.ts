import type { Clock } from '../../env/time/clock.ts';

export interface GatewayLog {
  warn(message: string): void;
  info(message: string): void;
}

const PERIOD_MS = 3_600_000;
/** Clients can invent any number of commands, so the gateway logs only this many different warnings a period. */
const WARNINGS_MAX = 1_000;

/** Returns a function that logs each different warning once an hour, or one for each topic. */
export function throttledWarnings(clock: Clock, log: GatewayLog): (message: string, topic?: string) => void {
  const logged = new Set<string>();
  return (message, topic = message) => {
    if (logged.has(topic) || logged.size === WARNINGS_MAX) return;
    if (logged.size === 0) clock.setTimer(PERIOD_MS, () => logged.clear());
    logged.add(topic);
    log.warn(message);
  };
}
