/** Reads the frames for one log object from the node's log. */
import { assert } from '../../base/errors.ts';
import { MIB } from '../../base/limits.ts';
import type { Batch } from '../../protocol/operation.ts';
import { FRAME_HEADER_BYTES, decodeFrameHeader, lastLsnOf, saltSeed } from '../../storage/wal/frame.ts';
import { WalCursor } from '../../storage/wal/wal-cursor.ts';
import { type LogContent, contentBytesOf } from '../format/log-object.ts';
import type { ArchiveSource } from './archive-source.ts';

export interface LogRange {
  readonly afterLsn: number;
  readonly throughLsn: number;
  /** Reading ends with the frame that reaches this size. */
  readonly sizeBytes: number;
}

/**
 * Returns the first whole frames of the range, all of one epoch.
 * @throws ShiplogError `position-gone`, `log-damaged`.
 */
export async function readLog(
  { wal, environment }: Pick<ArchiveSource, 'wal' | 'environment'>,
  range: LogRange,
): Promise<LogContent> {
  const throughLsn = Math.min(range.throughLsn, wal.history.epochAt(range.afterLsn + 1)!.lastLsn ?? Infinity);
  const cursor = await WalCursor.open(wal, environment.disk, range.afterLsn, MIB);
  try {
    const chainBefore = cursor.point.chain;
    const batches: Batch[] = [];
    let sizeBytes = 0;
    for await (const run of framesOf(cursor, throughLsn)) {
      for (const batch of run) {
        if (batch.lastLsn > throughLsn) return { chainBefore, batches };
        batches.push(batch);
        sizeBytes += contentBytesOf(batch);
        if (sizeBytes >= range.sizeBytes) return { chainBefore, batches };
      }
    }
    return { chainBefore, batches };
  } finally {
    await cursor.close();
  }
}

/** Yields the frames that each chunk of the cursor completes, until one of them reaches `throughLsn`. */
async function* framesOf(cursor: WalCursor, throughLsn: number): AsyncGenerator<Batch[]> {
  let unread: Buffer[] = [];
  for (let lsn = cursor.point.lsn; lsn < throughLsn;) {
    const chunk = await cursor.next();
    assert(chunk !== undefined, `the log ends before LSN ${throughLsn}`);
    unread.push(chunk.bytes);
    if (chunk.throughLsn === lsn) continue;
    const bytes = Buffer.concat(unread);
    const seed = saltSeed(chunk.salt);
    const batches: Batch[] = [];
    let offset = 0;
    while (lsn < chunk.throughLsn) {
      const batch = batchAt(bytes, offset, seed);
      batches.push(batch);
      offset += contentBytesOf(batch);
      lsn = batch.lastLsn;
    }
    unread = [bytes.subarray(offset)];
    yield batches;
  }
}

function batchAt(bytes: Buffer, offset: number, seed: number): Batch {
  const header = decodeFrameHeader(bytes, offset, seed);
  assert(header !== undefined, 'the cursor has checked every frame');
  const { firstLsn, epochNumber, wallMs, chain, payloadBytes } = header;
  const payload = bytes.subarray(offset + FRAME_HEADER_BYTES, offset + FRAME_HEADER_BYTES + payloadBytes);
  return { firstLsn, lastLsn: lastLsnOf(header), epochNumber, wallMs, chain, payload };
}
