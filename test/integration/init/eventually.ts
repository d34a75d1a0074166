import { setTimeout } from 'node:timers/promises';

/** Waits for a condition. A rejection counts as false, because a node may not listen yet. */
export async function eventually(
  condition: () => boolean | Promise<boolean>,
  { withinMs = 60_000, intervalMs = 250 } = {},
): Promise<void> {
  const deadlineMs = performance.now() + withinMs;
  let cause: unknown;
  while (performance.now() < deadlineMs) {
    try {
      if (await condition()) return;
    } catch (error) {
      cause = error;
    }
    await setTimeout(intervalMs);
  }
  throw new Error(`this did not come true: ${String(condition)}`, { cause });
}
