/**
 * Log, table, committer and group commit on a disk and a store in memory, with every step in the test's
 * hands.
 */
import { EpochHistory, type EpochRef } from '../../lib/protocol/epoch-history.ts';
import { LIMITS } from '../../lib/base/limits.ts';
import { WriteThrottle } from '../../lib/storage/write-throttle.ts';
import { Committer } from '../../lib/storage/committer.ts';
import { GroupCommit, type GroupCommitOptions } from '../../lib/write/group-commit.ts';
import type { CommitCondition, CommitOutcome } from '../../lib/write/commit-request.ts';
import { PageKeeper, pageCheck } from '../../lib/write/pages/page-keeper.ts';
import { DiskGuard } from '../../lib/redis/primary/queue-limits/disk-guard.ts';
import { ClusterTime } from '../../lib/storage/table/expiry/cluster-time.ts';
import { VisibleTable } from '../../lib/storage/table/visible-table.ts';
import { type Logger, SILENT_LOGGER } from '../../lib/env/observe/logger.ts';
import type { Store } from '../../lib/storage/table/store.ts';
import { Wal, frameOf } from '../../lib/storage/wal/wal.ts';
import { FakeClock } from '../support/fake-clock.ts';
import { type DiskCall, type DiskFault, MemoryDisk } from '../support/memory-disk.ts';
import { MemoryStore } from '../support/memory-store.ts';
import { noMetrics } from '../support/no-metrics.ts';
import { SeededRandom } from '../support/seeded-random.ts';
import { commitSingle } from '../support/execute.ts';
import { SPACE_CHECK } from '../../lib/write/commit-checks.ts';
import { LockTable } from '../../lib/write/locks/lock-table.ts';

const CLUSTER_ID = 'c1'.repeat(16);
export const EPOCH: EpochRef = { number: 1, id: '1e'.repeat(16) };

/** Stands before a store: holds its applies up, or makes them fail. */
export class StoreGate {
  readonly store: Store;
  applies: number[] = [];
  /** Awaited before each apply. */
  beforeApply: (batches: Parameters<Store['apply']>[0]) => Promise<void> = () => Promise.resolve();
  beforeGet: () => void = () => {};

  constructor(inner: Store) {
    this.store = new Proxy(inner, {
      get: (target, name) => {
        if (name === 'apply') return (batches: Parameters<Store['apply']>[0]) => this.#apply(target, batches);
        if (name === 'get') {
          return (key: string) => {
            this.beforeGet();
            return target.get(key);
          };
        }
        const value = Reflect.get(target, name, target) as unknown;
        return typeof value === 'function' ? (value as (...args: unknown[]) => unknown).bind(target) : value;
      },
    });
  }

  async #apply(target: Store, batches: Parameters<Store['apply']>[0]): Promise<void> {
    await this.beforeApply(batches);
    await target.apply(batches);
    this.applies.push(batches.at(-1)!.lastLsn);
  }
}

export class CommitUnderTest {
  readonly clock = new FakeClock();
  readonly disk: MemoryDisk;
  readonly gate: StoreGate;
  readonly failures: unknown[] = [];
  readonly poisons: unknown[] = [];
  readonly table: VisibleTable;
  readonly committer: Committer;
  readonly groupCommit: GroupCommit;
  readonly locks: LockTable;
  readonly checks = [pageCheck(new PageKeeper()), new DiskGuard(), SPACE_CHECK];
  readonly wal: Wal;
  /** Counted from the first write of a test on. */
  readonly calls: DiskCall[];
  /** Of the group commit. */
  readonly warnings: string[] = [];
  /** The epoch in which writes are taken. */
  epoch: EpochRef | undefined = EPOCH;
  queueBytesMax: number = LIMITS.queueBytesMax;
  diskShortage: GroupCommitOptions['diskShortage'];
  waitForCheckpoint: () => Promise<void> = () => Promise.resolve();

  static async create(
    options: {
      onCall?: (call: DiskCall) => DiskFault | undefined;
      delay?: (call: DiskCall) => Promise<void>;
      applyDelayMs?: number;
    } = {},
  ): Promise<CommitUnderTest> {
    const calls: DiskCall[] = [];
    let isReady = false;
    const disk = new MemoryDisk({
      seed: 1,
      intercept: (call) => {
        calls.push(call);
        return isReady ? options.onCall?.(call) : undefined;
      },
      delay: (call) => (isReady && options.delay !== undefined ? options.delay(call) : Promise.resolve()),
    });
    await disk.makeDirectory('/wal');
    const clock = new FakeClock();
    const wal = await Wal.open({
      disk,
      clock,
      random: new SeededRandom(1),
      logger: SILENT_LOGGER,
      metrics: noMetrics(),
      directory: '/wal',
      clusterId: CLUSTER_ID,
      base: { lsn: 0, chain: 0 },
      applied: { lsn: 0, chain: 0, history: EpochHistory.EMPTY },
      segmentBytes: 1 << 26,
    });
    const test = new CommitUnderTest(clock, disk, wal, calls, options.applyDelayMs);
    await clock.until(
      test.committer.commit([
        frameOf(
          [
            {
              kind: 'epoch-begin',
              begin: 'first',
              epoch: EPOCH,
              parent: null,
              parentEnd: { lsn: 0, chain: 0 },
              acceptedLoss: 0,
            },
          ],
          { epoch: EPOCH, wallMs: 1 },
        ),
      ]),
    );
    await clock.settle();
    calls.length = 0;
    test.gate.applies = [];
    isReady = true;
    return test;
  }

  private constructor(clock: FakeClock, disk: MemoryDisk, wal: Wal, calls: DiskCall[], applyDelayMs = 0) {
    this.clock = clock;
    this.disk = disk;
    this.wal = wal;
    this.calls = calls;
    const metrics = noMetrics();
    const logger: Logger = { ...SILENT_LOGGER, warn: (message) => void this.warnings.push(message) };
    this.gate = new StoreGate(MemoryStore.create({ disk, clock, clusterId: CLUSTER_ID }));
    this.table = new VisibleTable({
      store: this.gate.store,
      cacheBytes: 4_000,
      applyDelayMs,
      clock,
      time: new ClusterTime({ clock, leads: () => true }),
      logger,
      metrics,
      onApplied: () => {},
      onFailed: (error) => this.failures.push(error),
    });
    this.committer = new Committer({
      throttle: new WriteThrottle(clock, [this.table]),
      wal,
      table: this.table,
      metrics,
      checkpointer: { hasCapacity: false, waitForCapacity: () => this.waitForCheckpoint() },
      onPoisoned: (error) => this.poisons.push(error),
      onDiskFull: () => {},
    });
    this.groupCommit = new GroupCommit({
      checks: this.checks,
      committer: this.committer,
      table: this.table,
      clock,
      metrics,
      logger,
      writableEpoch: () => this.epoch,
      queueBytesMax: () => this.queueBytesMax,
      diskShortage: () => this.diskShortage?.(),
    });
    this.locks = new LockTable({
      clock,
      metrics,
      groupCommit: this.groupCommit,
      queueBytesMax: () => this.queueBytesMax,
    });
  }

  put(key: string, value: string, condition?: CommitCondition): Promise<CommitOutcome> {
    return commitSingle(this.groupCommit, { kind: 'put', key, value }, condition);
  }

  delete(key: string, condition?: CommitCondition): Promise<CommitOutcome> {
    return commitSingle(this.groupCommit, { kind: 'delete', key }, condition);
  }

  /** Calls of one name on files of the log. */
  count(name: DiskCall['name']): number {
    return this.calls.filter((call) => call.name === name && call.path.startsWith('/wal/')).length;
  }
}

/** The outcome of a write of one key. An increment also has its result. */
export function writtenAt(lsn: number, count?: string): CommitOutcome {
  return { outcome: 'written', lsns: [lsn], endLsn: lsn, ...(count && { counts: new Map([[0, count]]) }) };
}

/** The outcome of a delete that found no key in the data up to `endLsn`. */
export function absentAt(endLsn: number): CommitOutcome {
  return { outcome: 'written', lsns: [null], endLsn };
}

/** Opens when told to: what waits for it stands still until then. */
export class Gate {
  #opening = Promise.withResolvers<void>();
  arrivals = 0;

  pass(): Promise<void> {
    this.arrivals += 1;
    return this.#opening.promise;
  }

  open(): void {
    this.#opening.resolve();
  }

  close(): void {
    this.#opening = Promise.withResolvers<void>();
  }
}

/** What a promise has come to by now. */
export function watch<Value>(promise: Promise<Value>): { value?: Value; error?: Error; isSettled: boolean } {
  const seen: { value?: Value; error?: Error; isSettled: boolean } = { isSettled: false };
  promise.then(
    (value) => Object.assign(seen, { value, isSettled: true }),
    (error: unknown) => Object.assign(seen, { error, isSettled: true }),
  );
  return seen;
}
