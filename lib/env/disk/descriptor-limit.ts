import { readFileSync } from 'node:fs';

/**
 * Returns how many files and connections this process may have open, or undefined on systems other than
 * Linux.
 */
export function readDescriptorLimit(): number | undefined {
  try {
    const limit = /^Max open files +(\d+)/m.exec(readFileSync('/proc/self/limits', 'latin1'))?.[1];
    return limit === undefined ? undefined : Number(limit);
  } catch {
    return undefined;
  }
}
