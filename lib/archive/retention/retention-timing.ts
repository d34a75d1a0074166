/** The lengths of time that retention works with. They shrink with a short `archiveRetention`. */
const HOUR_MS = 3_600_000;
export const DAY_MS = 24 * HOUR_MS;

/** Two passes are at least this far apart, also when the archive is at its size bound. */
export const PASS_INTERVAL_MS_MIN = 1_000;

export interface RetentionTiming {
  /** The time between passes while the archive grows. The small log objects of one period are joined. */
  readonly periodMs: number;
  /** How long an object stays after it has become obsolete, for the restores that are still reading it. */
  readonly graceMs: number;
  /** How long retention disbelieves a clock that has jumped ahead of the archive's times. */
  readonly doubtMs: number;
}

export function retentionTiming(retentionMs: number): RetentionTiming {
  const shareMs = Math.max(PASS_INTERVAL_MS_MIN, Math.floor(retentionMs / 7));
  const periodMs = Math.min(HOUR_MS, shareMs);
  return { periodMs, graceMs: periodMs, doubtMs: Math.min(DAY_MS, shareMs) };
}
