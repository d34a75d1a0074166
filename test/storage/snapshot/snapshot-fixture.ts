import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import type { DiskFile } from '../../../lib/env/disk/disk.ts';
import { RealDisk } from '../../../lib/env/disk/real-disk.ts';
import { SILENT_LOGGER } from '../../../lib/env/observe/logger.ts';
import { type ExpectedSnapshot, SnapshotVerifier } from '../../../lib/storage/snapshot/install.ts';
import {
  SnapshotService,
  type SnapshotServiceOptions,
} from '../../../lib/storage/snapshot/snapshot-service.ts';
import { appendTrailer, removeTrailer } from '../../../lib/storage/sqlite/copy/snapshot-trailer.ts';
import { createSqliteDatabase, SqliteStore } from '../../../lib/storage/sqlite/sqlite-store.ts';
import type { AppliedState, SnapshotFile, Store } from '../../../lib/storage/table/store.ts';
import { FakeClock } from '../../support/fake-clock.ts';
import { LogWriter, put } from '../../support/log-writer.ts';
import { range, TEST_CLUSTER_ID } from '../sqlite/store-suite.ts';

/**
 * A store with some rows, and the service of its snapshots. The store and the disk are real, and their work
 * takes no time on the fixture's clock.
 */
export class SnapshotFixture {
  readonly directory: string;
  readonly clock = FakeClock.withRealTurns();
  readonly disk = holdingClock(new RealDisk(), this.clock);
  readonly log = new LogWriter();
  readonly store: SqliteStore;
  readonly service: SnapshotService;
  served = 0;

  static async create(): Promise<SnapshotFixture> {
    const directory = await mkdtemp(join(tmpdir(), 'shiplog-snapshot-'));
    const path = join(directory, 'table.sqlite');
    createSqliteDatabase(path, { clusterId: TEST_CLUSTER_ID });
    const fixture = new SnapshotFixture(directory, await SqliteStore.open({ path }));
    await fixture.store.apply([
      fixture.log.beginEpoch(1),
      fixture.log.write(...range(1000).map((index) => put(`key ${index}`, `value ${index} `.repeat(20)))),
    ]);
    await fixture.service.start();
    return fixture;
  }

  private constructor(directory: string, store: SqliteStore) {
    this.directory = directory;
    this.store = holdingClock(store, this.clock);
    this.service = this.newService({});
  }

  get snapshotDirectory(): string {
    return join(this.directory, 'snapshots');
  }

  newService(options: Partial<SnapshotServiceOptions>): SnapshotService {
    return new SnapshotService({
      logStartLsn: () => 0,
      untilApplied: () => Promise.resolve(),
      store: () => this.store,
      disk: this.disk,
      clock: this.clock,
      directory: this.snapshotDirectory,
      logger: SILENT_LOGGER,
      metrics: { snapshotsServed: { increment: () => (this.served += 1) } },
      ...options,
    });
  }

  /** A service whose files can be read at once, and whose digests are there when the test says so. */
  newServiceWithLateDigests(until: Promise<void>): SnapshotService {
    const { store } = this;
    const late = {
      get applied() {
        return store.applied;
      },
      sizeBytes: () => store.sizeBytes(),
      exportSnapshot: async (path: string) => {
        const file = await store.exportSnapshot(path);
        await file.sha256;
        return { ...file, sha256: until.then(() => file.sha256) };
      },
    };
    return this.newService({ store: () => late as unknown as Store });
  }

  /** A service whose files get their trailers when the test says so. */
  newServiceWithLateTrailers(until: Promise<void>): SnapshotService {
    const { store } = this;
    const late = {
      sizeBytes: () => store.sizeBytes(),
      exportSnapshot: async (path: string) => {
        const file = await store.exportSnapshot(path);
        await file.sha256;
        await removeTrailer(path);
        return { ...file, sha256: until.then(() => appendTrailer(path)) };
      },
    };
    return this.newService({ store: () => late as unknown as Store });
  }

  async write(count: number): Promise<void> {
    await this.store.apply([
      this.log.write(
        ...range(count).map((index) => put(`key ${(this.log.lsn + index) % 1000}`, `at ${this.log.lsn}`)),
      ),
    ]);
  }

  async dispose(): Promise<void> {
    await this.service.close();
    await this.store.close();
    await rm(this.directory, { recursive: true });
  }
}

/** Wraps a disk, a file or a store, so that `stepUntil` waits for each of its asynchronous calls. */
function holdingClock<Target extends object>(target: Target, clock: FakeClock): Target {
  return new Proxy(target, {
    get(_, name) {
      const member: unknown = Reflect.get(target, name);
      if (typeof member !== 'function') return member;
      return (...args: unknown[]): unknown => {
        const result: unknown = member.apply(target, args);
        if (!(result instanceof Promise)) return result;
        clock.holdFor(result);
        if (name === 'open') return result.then((file: DiskFile) => holdingClock(file, clock));
        // The store goes on computing the digest after it has returned the snapshot.
        if (name === 'exportSnapshot') clock.holdFor(result.then(({ sha256 }: SnapshotFile) => sha256));
        return result;
      };
    },
  });
}

/** Verifies one snapshot in a temporary thread (see `SnapshotVerifier.verify`). */
export async function verifySnapshot(path: string, expected?: ExpectedSnapshot): Promise<AppliedState> {
  const verifier = new SnapshotVerifier();
  try {
    return await verifier.verify(path, expected);
  } finally {
    await verifier.close();
  }
}
