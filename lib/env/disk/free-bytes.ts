import { statSync, type StatsFs, statfsSync } from 'node:fs';
import { dirname } from 'node:path';

/** Returns the free bytes that an unprivileged process can use. `bsize` is only the preferred I/O size. */
export function freeBytesOf({ bavail, frsize }: StatsFs): number {
  return bavail * frsize;
}

/**
 * Returns the free bytes on a file's disk. It blocks if the disk hangs, so only worker threads may call it.
 */
export function freeBytesBeside(path: string): number {
  return freeBytesOf(statfsSync(dirname(path)));
}

/**
 * Returns how many bytes a file must grow to reach `sizeBytes`, or 0 if its size can't be read. It must not
 * open the file, because closing it would drop this process's POSIX locks on it.
 */
export function bytesLacking(path: string, sizeBytes: number): number {
  try {
    return Math.max(0, sizeBytes - statSync(path).size);
  } catch {
    return 0;
  }
}
