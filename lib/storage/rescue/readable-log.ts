/** Reads what is left of a log. After damage, it goes on with the next segment. */
import { isShiplogError } from '../../base/errors.ts';
import type { Disk } from '../../env/disk/disk.ts';
import { SystemError } from '../../env/system-error.ts';
import type { EpochRef } from '../../protocol/epoch-history.ts';
import { decodeOperations } from '../../protocol/operation-codec.ts';
import type { Operation } from '../../protocol/operation.ts';
import { findMarkAbove, readSegment } from '../verify/log-directory.ts';
import { firstLsnOfFileName } from '../wal/segment-header.ts';
import { SegmentReader } from '../wal/segment-reader.ts';

export interface ReadableFrame {
  readonly firstLsn: number;
  readonly epoch: EpochRef;
  /** A binary value is valid only until the next frame. */
  readonly operations: readonly Operation[];
}

/** Returns false if damage hides the log's end. A write that a crash has torn is no damage. */
export async function readLog(
  disk: Disk,
  directory: string,
  take: (frame: ReadableFrame) => Promise<void>,
): Promise<boolean> {
  let hasEnd = false;
  for (const name of await disk.list(directory)) {
    if (firstLsnOfFileName(name) === undefined) continue;
    const frames = framesOf(disk, `${directory}/${name}`);
    let next = await frames.next();
    for (; next.done !== true; next = await frames.next()) await take(next.value);
    hasEnd = next.value;
  }
  return hasEnd;
}

/** Returns true if it has read all that was durable in the segment. */
async function* framesOf(disk: Disk, path: string): AsyncGenerator<ReadableFrame, boolean> {
  const file = await disk.open(path, { mode: 'read' });
  try {
    const segment = await readSegment(disk, path);
    const reader = new SegmentReader(file, segment, segment.boundaryBefore(0), segment.sizeBytes);
    let { epoch } = segment.header;
    for (let record = await reader.next(); record !== undefined; record = await reader.next()) {
      if (record.type === 'mark') continue;
      const operations = decodeOperations(record.payload, record.header.operationCount);
      if (operations[0]?.kind === 'epoch-begin') ({ epoch } = operations[0]);
      yield { firstLsn: record.header.firstLsn, epoch, operations };
    }
    return (await findMarkAbove(file, segment, reader.offset, reader.point.lsn)) === undefined;
  } catch (error) {
    if (isShiplogError(error, 'log-damaged') || error instanceof SystemError) return false;
    throw error;
  } finally {
    await file.close();
  }
}
