import { eventually } from '../../../integration/init/eventually.ts';

/** An emulated machine is many times slower than a real one. */
export const WAIT_TIMEOUT_MS = 480_000;

/** Waits for a condition on an emulated machine. A rejection counts as false. */
export function waitUntil(condition: () => boolean | Promise<boolean>): Promise<void> {
  return eventually(condition, { withinMs: WAIT_TIMEOUT_MS, intervalMs: 1_000 });
}
