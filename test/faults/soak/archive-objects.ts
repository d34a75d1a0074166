/**
 * Says how many log objects an archive may have. Retention bounds the archive's bytes, not its objects. It
 * joins small objects, but keeps the pieces until it needs their room, and it drops a snapshot with all its log
 * at once. So the count swings between a few joined objects and an archive that is full of single uploads, and
 * a comparison of two means says nothing. The full archive is the limit.
 */
import { percentile } from '../torture/checks/write-gap.ts';

/** An upload is smaller while the machine is busy, so the limit counts with a small one. */
const SMALL_UPLOAD_SHARE = 0.1;
/** A failover cuts the uploads around it short. */
const SHORT_UPLOAD_COUNT = 10;

/** @param uploadSizes the sizes of all log objects that the run has seen. */
export function logObjectCountMax(archiveBytesMax: number, uploadSizes: readonly number[]): number {
  if (uploadSizes.length === 0) return 0;
  return Math.ceil(archiveBytesMax / percentile(uploadSizes, SMALL_UPLOAD_SHARE)) + SHORT_UPLOAD_COUNT;
}
