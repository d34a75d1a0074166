/** The in-memory state of one segment file while the log is open. */
import type { LogPoint } from '../../protocol/epoch-history.ts';
import { MIB } from '../../base/limits.ts';
import { saltSeed } from './frame.ts';
import { type SegmentHeader, SEGMENT_HEADER_BYTES } from './segment-header.ts';

/** An entry in a segment's sparse index: a frame boundary and its file offset. */
export interface SegmentBoundary {
  readonly point: LogPoint;
  /** Offset of the first byte after the frame that ends at `point`. */
  readonly offset: number;
}

const BOUNDARY_DISTANCE_BYTES = 1 * MIB;

export class Segment {
  readonly path: string;
  readonly header: SegmentHeader;
  readonly frameSeed: number;
  readonly markSeed: number;
  /** The number of bytes of the segment file that are written and synced, including the header. */
  sizeBytes: number;
  /** When the segment was created, for retention. It is on a clock that can't be set (see `Wal`). */
  begunMs: number;
  #boundaries: SegmentBoundary[];

  constructor(path: string, header: SegmentHeader, sizeBytes: number, begunMs = header.createdMs) {
    this.path = path;
    this.header = header;
    this.frameSeed = saltSeed(header.frameSalt);
    this.markSeed = saltSeed(header.markSalt);
    this.sizeBytes = sizeBytes;
    this.begunMs = begunMs;
    this.#boundaries = [{ point: header.before, offset: SEGMENT_HEADER_BYTES }];
  }

  get firstLsn(): number {
    return this.header.before.lsn + 1;
  }

  /** Adds a frame's end to the sparse index, unless the previous entry is less than a MiB before it. */
  noteBoundary(point: LogPoint, offset: number): void {
    if (offset - this.#boundaries.at(-1)!.offset >= BOUNDARY_DISTANCE_BYTES) {
      this.#boundaries.push({ point, offset });
    }
  }

  /** Returns the last indexed boundary at or before `lsn`. */
  boundaryBefore(lsn: number): SegmentBoundary {
    let low = 0;
    let high = this.#boundaries.length - 1;
    while (low < high) {
      const middle = Math.ceil((low + high) / 2);
      if (this.#boundaries[middle]!.point.lsn <= lsn) low = middle;
      else high = middle - 1;
    }
    return this.#boundaries[low]!;
  }
}
