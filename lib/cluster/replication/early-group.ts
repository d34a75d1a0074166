import { ShiplogError } from '../../base/errors.ts';
import { LIMITS } from '../../base/limits.ts';
import { lastLsnOf } from '../../storage/wal/frame.ts';
import type { FrameSource } from '../../storage/wal/wal.ts';

export type ReceivedFrame = Extract<FrameSource, { type: 'frame' }>;

/** Collects, on a replica, the frames of a group that the primary is still syncing. */
export class EarlyGroup {
  readonly throughLsn: number;
  readonly primarySync = Promise.withResolvers<boolean>();
  #frames: ReceivedFrame[] = [];
  #sizeBytes = 0;
  #isComplete = false;

  constructor(throughLsn: number) {
    this.throughLsn = throughLsn;
  }

  /** True if all frames have arrived, and have not been taken yet. */
  get isReady(): boolean {
    return this.#isComplete && this.#frames.length > 0;
  }

  /** @throws ShiplogError `peer-protocol` if the frame can't belong to an early group. */
  add(frame: ReceivedFrame): void {
    const lastLsn = lastLsnOf(frame.header);
    this.#sizeBytes += frame.bytes.length;
    const isTooLarge = this.#sizeBytes > LIMITS.streamChunkBytes;
    if (this.#isComplete || lastLsn > this.throughLsn || frame.control !== undefined || isTooLarge) {
      throw new ShiplogError(
        'peer-protocol',
        `the frame through LSN ${lastLsn} does not fit the early group through LSN ${this.throughLsn}`,
      );
    }
    this.#frames.push(frame);
    this.#isComplete = lastLsn === this.throughLsn;
  }

  takeFrames(): readonly ReceivedFrame[] {
    return this.#frames.splice(0);
  }
}
