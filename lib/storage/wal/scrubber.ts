/**
 * Periodically rereads and verifies the whole log at a low rate. This finds damage in rarely read segments
 * early, while other nodes still have an intact copy of the data.
 */
import { messageOf } from '../../base/errors.ts';
import { type Clock, sleep } from '../../env/time/clock.ts';
import { type Disk, type DiskFile, isUnreadable } from '../../env/disk/disk.ts';
import type { Logger } from '../../env/observe/logger.ts';
import { damaged } from './log-damage.ts';
import { SegmentReader } from './segment-reader.ts';
import type { Segment } from './segment.ts';
import type { Wal } from './wal.ts';

export interface ScrubberOptions {
  readonly wal: Wal;
  readonly disk: Disk;
  readonly clock: Clock;
  readonly logger: Logger;
  /** The pause between two passes over the log; 0 disables scrubbing. */
  readonly intervalMs: number;
  /** Is called if the scrubber stops because of an error other than log damage. */
  readonly onFailed: (error: unknown) => void;
}

/** These limit the scrubber to about 10 MiB a second, so a log of 4 GiB takes seven minutes. */
const PAUSE_BYTES = 1024 * 1024;
const PAUSE_MS = 100;

export class Scrubber {
  readonly #options: ScrubberOptions;
  readonly #stopping = new AbortController();
  readonly #running: Promise<void>;

  constructor(options: ScrubberOptions) {
    this.#options = options;
    this.#running =
      options.intervalMs === 0
        ? Promise.resolve()
        : this.#run().catch((error: unknown) => {
            if (!this.#stopping.signal.aborted) options.onFailed(error);
          });
  }

  async #run(): Promise<void> {
    const { wal, clock, logger, intervalMs } = this.#options;
    for (;;) {
      await sleep(clock, intervalMs, this.#stopping.signal);
      let isSound = true;
      for (const segment of [...wal.segments]) {
        if (wal.segments.includes(segment)) isSound = (await this.#verify(segment)) && isSound;
      }
      if (isSound) logger.info('scrubbed the log: every frame is sound', { segments: wal.segments.length });
    }
  }

  async #verify(segment: Segment): Promise<boolean> {
    const { disk, wal } = this.#options;
    let file: DiskFile | undefined;
    let reader: SegmentReader | undefined;
    try {
      file = await disk.open(segment.path, { mode: 'read' });
      reader = new SegmentReader(file, segment, segment.boundaryBefore(0), segment.sizeBytes);
      await this.#readThrough(reader);
      if (reader.badReason !== undefined) {
        wal.noteDamage(segment, damaged(segment.path, reader.offset, reader.badReason));
      }
      return reader.badReason === undefined;
    } catch (error) {
      if (this.#stopping.signal.aborted) throw error;
      // Retention has removed the segment meanwhile, so the error does not mean damage.
      if (!wal.segments.includes(segment)) return true;
      if (isUnreadable(error)) {
        wal.noteDamage(segment, damaged(segment.path, reader?.offset ?? 0, messageOf(error)));
      } else {
        this.#options.logger.warn('a segment of the log could not be verified; the next pass tries again', {
          path: segment.path,
          reason: messageOf(error),
        });
      }
      return false;
    } finally {
      await file?.close();
    }
  }

  async #readThrough(reader: SegmentReader): Promise<void> {
    let pauseOffset = PAUSE_BYTES;
    while ((await reader.next()) !== undefined) {
      if (reader.offset < pauseOffset) continue;
      pauseOffset = reader.offset + PAUSE_BYTES;
      await sleep(this.#options.clock, PAUSE_MS, this.#stopping.signal);
    }
  }

  async stop(): Promise<void> {
    this.#stopping.abort(new Error('the scrubber was stopped'));
    await this.#running;
  }
}
