import type { LogPoint } from '../../protocol/epoch-history.ts';
import type { Disk } from '../../env/disk/disk.ts';
import { MARK_BYTES, decodeMark } from './mark.ts';
import { SEGMENT_HEADER_BYTES } from './segment-header.ts';
import type { Segment } from './segment.ts';

/** Returns the position in the seal, the mark that ends a finished segment, or undefined if it has none. */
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
