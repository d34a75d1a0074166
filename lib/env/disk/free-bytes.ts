import { statSync, type StatsFs, statfsSync } from 'node:fs';
import { dirname } from 'node:path';

/**
 * Returns the free bytes that an unprivileged process can use: the available blocks times the block size,
 * `frsize`. Older Node.js versions lack `frsize`, so `bsize` (the preferred I/O size) is the fallback.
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
 * Returns how many bytes a file must grow to reach `sizeBytes`. Returns 0 if the current size can't be read.
 *
 * This function must not open the file. Closing the file afterwards would drop any POSIX lock that this
 * process holds on the file.
 */
export function bytesLacking(path: string, sizeBytes: number): number {
  try {
    return Math.max(0, sizeBytes - statSync(path).size);
  } catch {
    return 0;
  }
}
