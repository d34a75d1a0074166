import type { ListedObject } from '../object-store.ts';

/** Receives how many of the archive's bytes have been read, and how many are to be read in all. */
export type ProgressListener = (doneBytes: number, totalBytes: number) => void;

/** Returns an `onRead` function for an `ArchiveReader` that reports the sum of the objects read. */
export function byteProgress(
  totalBytes: number,
  onProgress: ProgressListener | undefined,
): (object: ListedObject) => void {
  let doneBytes = 0;
  return ({ sizeBytes }) => {
    // The reader may read more than was planned, if it has to take another object in place of one.
    doneBytes = Math.min(doneBytes + sizeBytes, totalBytes);
    onProgress?.(doneBytes, totalBytes);
  };
}
