/** A count scans all keys, so the next one begins only after this multiple of its duration. */
const PAUSE_FACTOR = 200;
const SMALL_STORE_KEYS_MAX = 100_000;
const SMALL_STORE_PAUSE_MS = 10_000;
const SMALL_STORE_PAUSE_FACTOR = 5;

/**
 * Returns the time from the start of a count of keys to the start of the next one. If a count of few keys was slow, it
 * has mostly waited, as for a thread or the network. That is no reason for a long pause.
 * @param keyCount is null if the count has failed.
 */
export function countPauseMs(durationMs: number, keyCount: number | null): number {
  const pauseMs = PAUSE_FACTOR * durationMs;
  if (keyCount !== null && keyCount > SMALL_STORE_KEYS_MAX) return pauseMs;
  return Math.min(pauseMs, Math.max(SMALL_STORE_PAUSE_MS, SMALL_STORE_PAUSE_FACTOR * durationMs));
}
