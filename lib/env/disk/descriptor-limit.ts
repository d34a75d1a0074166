import { readFileSync } from 'node:fs';

/** Returns the limit on open file descriptors, or undefined on systems other than Linux. */
export function readDescriptorLimit(): number | undefined {
  try {
    const limit = /^Max open files +(\d+)/m.exec(readFileSync('/proc/self/limits', 'latin1'))?.[1];
    return limit === undefined ? undefined : Number(limit);
  } catch {
    return undefined;
  }
}
