import { readFileSync } from 'node:fs';

/**
 * How many files and connections this process may have open. Undefined where the system doesn't say: only
 * Linux has this file.
 */
export function readDescriptorLimit(): number | undefined {
  try {
    const limit = /^Max open files +(\d+)/m.exec(readFileSync('/proc/self/limits', 'latin1'))?.[1];
    return limit === undefined ? undefined : Number(limit);
  } catch {
    return undefined;
  }
}
