/** Reads the node's log for the archive, one object at a time, and in small steps between requests. */
import { assert } from '../../base/errors.ts';
import { KIB, MIB } from '../../base/limits.ts';
import { type Clock, nextTurn } from '../../env/time/clock.ts';
import type { Batch } from '../../protocol/operation.ts';
import { FRAME_HEADER_BYTES, decodeFrameHeader, lastLsnOf, saltSeed } from '../../storage/wal/frame.ts';
import { WalCursor } from '../../storage/wal/wal-cursor.ts';
import { LogEncoder, contentBytesOf } from '../format/log-object.ts';
import type { ArchiveSource } from './archive-source.ts';

/** The reader takes this much log in one turn of the event loop. */
const STEP_BYTES = 128 * KIB;
/** Steps are larger while the archive is behind, so that it keeps up with writes of large values. */
const HURRIED_STEP_BYTES = MIB;
const BEHIND_BYTES = 16 * MIB;

export interface LogRange {
  readonly afterLsn: number;
  readonly throughLsn: number;
  /** Reading ends with the frame that reaches this size. */
  readonly sizeBytes: number;
}

export class LogReader {
  readonly #source: Pick<ArchiveSource, 'wal' | 'environment' | 'clusterId'>;
  /** Objects are encoded here if they fit. A new buffer for each would cause a full garbage collection. */
  #scratch = Buffer.alloc(0);

  constructor(source: Pick<ArchiveSource, 'wal' | 'environment' | 'clusterId'>) {
    this.#source = source;
  }

  /**
   * Encodes the first whole frames of the range, all of one epoch. Returns undefined if there are none. The
   * caller must finish the encoder before it reads again.
   * @throws ShiplogError `position-gone`, `log-damaged`; the signal's reason.
   */
  async read(range: LogRange, signal: AbortSignal): Promise<LogEncoder | undefined> {
    const { wal, environment, clusterId } = this.#source;
    const epoch = wal.history.epochAt(range.afterLsn + 1)!;
    const throughLsn = Math.min(range.throughLsn, epoch.lastLsn ?? Infinity);
    const waitingBytes = wal.bytesAfter(range.afterLsn);
    const stepBytes = waitingBytes > BEHIND_BYTES ? HURRIED_STEP_BYTES : STEP_BYTES;
    const scratchBytes = Math.min(waitingBytes, range.sizeBytes) + stepBytes;
    if (this.#scratch.length < scratchBytes) this.#scratch = Buffer.allocUnsafe(scratchBytes);

    const cursor = await WalCursor.open(wal, environment.disk, range.afterLsn, stepBytes);
    try {
      const encoder = new LogEncoder(clusterId, epoch, cursor.point.chain, this.#scratch);
      for await (const batch of framesOf(cursor, throughLsn, environment.clock)) {
        signal.throwIfAborted();
        if (batch.lastLsn > throughLsn) break;
        encoder.add(batch);
        if (encoder.contentBytes >= range.sizeBytes) break;
      }
      return encoder.contentBytes === 0 ? undefined : encoder;
    } finally {
      await cursor.close();
    }
  }
}

/** Yields the cursor's frames, until one of them reaches `throughLsn`. */
async function* framesOf(cursor: WalCursor, throughLsn: number, clock: Clock): AsyncGenerator<Batch> {
  let unread: Buffer[] = [];
  for (let lsn = cursor.point.lsn; lsn < throughLsn;) {
    const chunk = await cursor.next();
    assert(chunk !== undefined, `the log ends before LSN ${throughLsn}`);
    // The cursor reads recent log from memory, so without this turn no request would be served meanwhile.
    if (chunk.bytes.length > STEP_BYTES / 2) await nextTurn(clock);
    unread.push(chunk.bytes);
    if (chunk.throughLsn === lsn) continue;
    const bytes = unread.length === 1 ? chunk.bytes : Buffer.concat(unread);
    const seed = saltSeed(chunk.salt);
    let offset = 0;
    while (lsn < chunk.throughLsn) {
      const batch = batchAt(bytes, offset, seed);
      yield batch;
      offset += contentBytesOf(batch);
      lsn = batch.lastLsn;
    }
    unread = offset < bytes.length ? [bytes.subarray(offset)] : [];
  }
}

function batchAt(bytes: Buffer, offset: number, seed: number): Batch {
  const header = decodeFrameHeader(bytes, offset, seed);
  assert(header !== undefined, 'the cursor has checked every frame');
  const { firstLsn, epochNumber, wallMs, chain, payloadBytes } = header;
  const payload = bytes.subarray(offset + FRAME_HEADER_BYTES, offset + FRAME_HEADER_BYTES + payloadBytes);
  return { firstLsn, lastLsn: lastLsnOf(header), epochNumber, wallMs, chain, payload };
}
