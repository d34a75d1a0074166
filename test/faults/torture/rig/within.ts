import { setTimeout as sleep } from 'node:timers/promises';

const POLL_INTERVAL_MS = 25;

/** Resolves with true as soon as the condition holds, or with false after the timeout. */
export async function within(
  timeoutMs: number,
  condition: () => boolean | Promise<boolean>,
  pollIntervalMs = POLL_INTERVAL_MS,
): Promise<boolean> {
  const deadlineMs = performance.now() + timeoutMs;
  while (!(await condition())) {
    if (performance.now() > deadlineMs) return false;
    await sleep(pollIntervalMs);
  }
  return true;
}
