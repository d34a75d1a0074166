import { setFlagsFromString } from 'node:v8';
import { memoryScale } from './memory-limit.ts';

/**
 * In a small memory, gives later worker threads a quarter of the main thread's young generation. That saves 12 MiB
 * for each busy one. `resourceLimits` can't do it, because the launcher's flag overrides them.
 */
export function shrinkThreadHeaps(limitBytes?: number): void {
  if (memoryScale(limitBytes) < 1) setFlagsFromString('--max-semi-space-size=2');
}
