import { statSync, type StatsFs, statfsSync } from 'node:fs';
import { dirname } from 'node:path';

/**
 * Returns the free bytes that an unprivileged process can use. Blocks are counted in units of `frsize`. Older
 * Node.js versions report only `bsize`, the preferred I/O size, which then serves as a fallback.
 */
export function freeBytesOf({
  bavail,
  bsize,
  frsize,
}: Partial<StatsFs> & Pick<StatsFs, 'bavail' | 'bsize'>): number {
  return bavail * (frsize ?? bsize);
}

/**
 * Returns the free bytes on a file's disk. The call blocks if the disk hangs, so only worker threads may use
 * it.
 */
export function freeBytesBeside(path: string): number {
  return freeBytesOf(statfsSync(dirname(path)));
}

/**
 * Returns how many bytes a file must grow to reach `sizeBytes`, or 0 if its current size is unknown. It uses
 * `stat`, because opening and closing the file would drop this process's POSIX locks on it.
 */
export function bytesLacking(path: string, sizeBytes: number): number {
  try {
    return Math.max(0, sizeBytes - statSync(path).size);
  } catch {
    return 0;
  }
}
