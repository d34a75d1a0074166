/** A log to test: opened with small segments, chance and time from a seed, and sources to append. */
import type { Disk } from '../../../lib/env/disk/disk.ts';
import { type Logger, SILENT_LOGGER } from '../../../lib/env/observe/logger.ts';
import type { Metrics } from '../../../lib/env/observe/metrics.ts';
import type { Random } from '../../../lib/env/random.ts';
import type { Clock } from '../../../lib/env/time/clock.ts';
import { EpochHistory, type EpochRef, type LogPoint } from '../../../lib/protocol/epoch-history.ts';
import type { DataOperation, Operation } from '../../../lib/protocol/operation.ts';
import type { Value } from '../../../lib/protocol/value.ts';
import type { LogNeeds } from '../../../lib/storage/wal/retention.ts';
import { type FrameSource, Wal, frameOf } from '../../../lib/storage/wal/wal.ts';
import { FakeClock } from '../../support/fake-clock.ts';
import { noMetrics } from '../../support/no-metrics.ts';
import { SeededRandom } from '../../support/seeded-random.ts';

export const DIRECTORY = '/node/wal';
export const CLUSTER_ID = 'c1'.repeat(16);
export const EPOCH: EpochRef = { number: 1, id: '1e'.repeat(16) };
export const WALL_MS = 1_700_000_000_000;
export const NEEDED_BY_NOBODY: LogNeeds = { neededAfterLsn: null, readAfterLsn: null };
const ZERO: LogPoint = { lsn: 0, chain: 0 };

export interface TestWalOptions {
  readonly directory?: string;
  readonly segmentBytes?: number;
  readonly tailBytesMax?: number;
  readonly applied?: LogPoint & { readonly history: EpochHistory };
  readonly base?: LogPoint;
  readonly clusterId?: string;
  readonly random?: Random;
  readonly clock?: Clock;
  readonly logger?: Logger;
}

export function openWal(disk: Disk, options: TestWalOptions = {}): Promise<Wal> {
  return Wal.open({
    disk,
    clock: options.clock ?? clockWithoutTimers(),
    random: options.random ?? new SeededRandom(1),
    logger: options.logger ?? SILENT_LOGGER,
    metrics: NO_METRICS,
    directory: options.directory ?? DIRECTORY,
    clusterId: options.clusterId ?? CLUSTER_ID,
    base: options.base ?? ZERO,
    applied: options.applied ?? { ...ZERO, history: EpochHistory.EMPTY },
    segmentBytes: options.segmentBytes ?? 2048,
    // Thousands of logs are opened here: the 8 MiB that one has in production would be all that they do.
    tailBytesMax: options.tailBytesMax ?? 256 * 1024,
  });
}

/** Makes the log's directory as startup would: its name is durable. */
export async function makeWalDirectory(disk: Disk, directory = DIRECTORY): Promise<void> {
  await disk.makeDirectory(directory);
  await disk.syncDirectory('/');
  await disk.syncDirectory('/node');
}

/** The frame that opens the first epoch. */
export const FIRST_EPOCH: TestFrame = frame(
  [{ kind: 'epoch-begin', begin: 'first', epoch: EPOCH, parent: null, parentEnd: ZERO, acceptedLoss: 0 }],
  EPOCH,
);

/** To be appended, and what is in it. */
export type TestFrame = FrameSource & { readonly operations: readonly Operation[] };

export function frame(operations: readonly Operation[], epoch = EPOCH, wallMs = WALL_MS): TestFrame {
  return { ...frameOf(operations, { epoch, wallMs }), operations };
}

export function put(key: string, value: Value): DataOperation {
  return { kind: 'put', key, value };
}

export function del(key: string): DataOperation {
  return { kind: 'delete', key };
}

/** The frame that opens another epoch after `wal.end`. */
export function nextEpoch(wal: Wal, epoch: EpochRef): TestFrame {
  const { number, id } = wal.history.current!;
  return frame(
    [
      {
        kind: 'epoch-begin',
        begin: 'failover',
        epoch,
        parent: { number, id },
        parentEnd: wal.end,
        acceptedLoss: 0,
      },
    ],
    epoch,
  );
}

/** Returns a clock that starts at `WALL_MS`, and fails a test in which the log sets a timer. */
export function clockWithoutTimers(): FakeClock {
  const clock = FakeClock.withRealTurns();
  clock.jumpWall(WALL_MS - clock.wallMs());
  clock.setTimer = () => {
    throw new Error('the log sets no timers');
  };
  return clock;
}

export const NO_METRICS: Metrics = noMetrics();
