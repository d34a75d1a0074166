import { statSync, type StatsFs, statfsSync } from 'node:fs';
import { dirname } from 'node:path';

/**
 * That an unprivileged writer can use. Counted in blocks of `frsize`; `bsize` is what the file system likes
 * to be read in. Older Node.js tells only the latter.
 */
export function freeBytesOf({
  bavail,
  bsize,
  frsize,
}: Partial<StatsFs> & Pick<StatsFs, 'bavail' | 'bsize'>): number {
  return bavail * (frsize ?? bsize);
}

/** On the disk of a file. For threads: the main one would wait for a disk that hangs. */
export function freeBytesBeside(path: string): number {
  return freeBytesOf(statfsSync(dirname(path)));
}

/** What a file lacks of `sizeBytes`; 0 where that can't be told. It is not opened, so it keeps its locks. */
export function bytesLacking(path: string, sizeBytes: number): number {
  try {
    return Math.max(0, sizeBytes - statSync(path).size);
  } catch {
    return 0;
  }
}
