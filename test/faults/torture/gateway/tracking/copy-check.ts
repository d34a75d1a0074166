/** Judges how long a tracking client has kept an old value of a counter. */
import type { Finding } from '../../checks/history-check.ts';

export const STALE_MS_MAX = 1_000;
/** A longer gap between two signs of life means that the gateway, or the campaign itself, did not run. */
const GAP_MS_MAX = 150;

/** An acknowledged INCR. */
export interface Change {
  readonly key: string;
  readonly value: number;
  readonly acknowledgedMs: number;
}

/** A value in a client's cache. */
export interface Copy {
  readonly key: string;
  readonly value: number;
  readonly fromMs: number;
  /** This is Infinity for a copy that was never invalidated. */
  untilMs: number;
}

/**
 * Only the time in which the gateway ran counts. An outage or a failover excuses nothing.
 * @param changes are in the order of their acknowledgements.
 * @param aliveMs has the times, in rising order, at which the connection for invalidations answered a PING.
 */
export function checkCopy(
  copy: Copy,
  changes: readonly Change[],
  aliveMs: readonly number[],
  clientName: string,
): Finding | undefined {
  const change = changes.find(({ key, value }) => key === copy.key && value > copy.value);
  if (change === undefined) return undefined;
  const fromMs = Math.max(change.acknowledgedMs, copy.fromMs);
  if (copy.untilMs - fromMs <= STALE_MS_MAX) return undefined;
  const signsMs = aliveMs.filter((timeMs) => timeMs >= fromMs && timeMs <= copy.untilMs);
  const gapsMs = signsMs.map((timeMs, index) => timeMs - (signsMs[index - 1] ?? fromMs));
  const staleMs = gapsMs.reduce((sum, gapMs) => sum + Math.min(gapMs, GAP_MS_MAX), 0);
  if (staleMs <= STALE_MS_MAX) return undefined;
  const detail = `${clientName} kept ${copy.value} for ${Math.round(staleMs)} ms after ${change.value} was acknowledged`;
  return { kind: 'stale', key: copy.key, detail };
}
