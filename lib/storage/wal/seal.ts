import type { LogPoint } from '../../protocol/epoch-history.ts';
import type { Disk } from '../../env/disk/disk.ts';
import { MARK_BYTES, decodeMark } from './mark.ts';
import { SEGMENT_HEADER_BYTES } from './segment-header.ts';
import type { Segment } from './segment.ts';

/**
 * Reads the "seal", the record that ends every finished log segment. Returns the log position at which the
 * segment ends, or undefined if it has no valid seal.
 */
export async function readSeal(disk: Disk, segment: Segment): Promise<LogPoint | undefined> {
  const offset = segment.sizeBytes - MARK_BYTES;
  if (offset < SEGMENT_HEADER_BYTES) return undefined;
  const file = await disk.open(segment.path, { mode: 'read' });
  try {
    const bytes = Buffer.alloc(MARK_BYTES);
    const count = await file.readAt(offset, bytes);
    const mark = count < MARK_BYTES ? undefined : decodeMark(bytes, 0, offset, segment.markSeed);
    return mark?.kind === 'seal' ? mark.durable : undefined;
  } finally {
    await file.close();
  }
}
