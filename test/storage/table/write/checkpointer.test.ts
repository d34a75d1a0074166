import { expect } from 'chai';
import { DiskFullError } from '../../../../lib/base/errors.ts';
import type { LogPoint } from '../../../../lib/protocol/epoch-history.ts';
import { LIMITS } from '../../../../lib/base/limits.ts';
import { SILENT_LOGGER } from '../../../../lib/env/observe/logger.ts';
import { Checkpointer } from '../../../../lib/storage/table/write/checkpointer.ts';
import type { Store } from '../../../../lib/storage/table/store.ts';
import { rejectionOf } from '../../../env/rejection.ts';
import { FakeClock } from '../../../support/fake-clock.ts';
import { noMetrics } from '../../../support/no-metrics.ts';

function checkpointerUnderTest(
  checkpoint?: () => Promise<LogPoint | undefined>,
  begin = { appliedLsn: 0, checkpointedLsn: 0, uncheckpointedBytes: 0 },
) {
  const clock = new FakeClock();
  const points: number[] = [];
  const failures: unknown[] = [];
  const warnings: string[] = [];
  const state = {
    lsn: begin.appliedLsn,
    calls: 0,
    endedDigests: 0,
    uncheckpointedBytes: begin.uncheckpointedBytes,
    freeBytes: Infinity,
  };
  const store = {
    get applied() {
      return { lsn: state.lsn, chain: state.lsn };
    },
    checkpoint: () => {
      state.calls += 1;
      return checkpoint === undefined ? Promise.resolve({ lsn: state.lsn, chain: state.lsn }) : checkpoint();
    },
    endDigests: () => {
      state.endedDigests += 1;
    },
  } as unknown as Store;
  const checkpointer = new Checkpointer({
    store,
    clock,
    logger: { ...SILENT_LOGGER, warn: (message) => void warnings.push(message) },
    metrics: noMetrics(),
    checkpointedLsn: begin.checkpointedLsn,
    uncheckpointedBytes: () => state.uncheckpointedBytes,
    freeBytes: () => Promise.resolve(state.freeBytes),
    operations: 100,
    intervalMs: 10_000,
    onCheckpointed: (point) => {
      points.push(point.lsn);
      state.uncheckpointedBytes = 0;
    },
    onFailed: (error) => failures.push(error),
  });
  const apply = async (lsn: number): Promise<void> => {
    state.lsn = lsn;
    checkpointer.noteApplied();
    await clock.settle();
  };
  return { clock, points, failures, warnings, state, checkpointer, apply };
}

describe('Checkpointer', () => {
  it('begins after the configured number of operations, not before', async () => {
    const { points, apply } = checkpointerUnderTest();
    await apply(99);
    expect(points).to.deep.equal([]);
    await apply(100);
    expect(points).to.deep.equal([100]);
    await apply(150);
    expect(points).to.deep.equal([100]);
  });

  it('starts before the log reaches its limit, so that no write waits for it', async () => {
    const { points, state, apply } = checkpointerUnderTest();
    state.uncheckpointedBytes = LIMITS.uncheckpointedBytesMax / 2;
    await apply(1);
    expect(points).to.deep.equal([]);
    state.uncheckpointedBytes += 1;
    await apply(2);
    expect(points).to.deep.equal([2]);
  });

  it('ends digests that are in its way before writes have to wait for them', async () => {
    const { clock, state, apply } = checkpointerUnderTest(() => Promise.resolve(undefined));
    state.uncheckpointedBytes = LIMITS.uncheckpointedBytesMax / 2;
    await apply(100);
    expect(state).to.include({ calls: 1, endedDigests: 0 });
    state.uncheckpointedBytes += 1;
    await clock.advance(1_000);
    expect(state.endedDigests).to.be.above(0);
  });

  it('lets writes go on while a copy of the table is in its way, up to a bound', async () => {
    let isCopying = true;
    const { clock, checkpointer, state, apply } = checkpointerUnderTest(async () =>
      isCopying ? undefined : { lsn: 100, chain: 100 },
    );
    state.uncheckpointedBytes = LIMITS.uncheckpointedBytesMax + 1;
    await apply(100);
    await clock.until(checkpointer.waitForCapacity());
    state.uncheckpointedBytes = LIMITS.uncheckpointedBytesDuringCopyMax + 1;
    let hasRoom = false;
    const room = checkpointer.waitForCapacity().then(() => (hasRoom = true));
    const { calls } = state;
    await clock.advance(10_000);
    expect(hasRoom).to.equal(false);
    // It looks again now and then, not without a pause.
    expect(state.calls - calls).to.be.within(1, 100);
    isCopying = false;
    await clock.until(room);
  });

  it('keeps the normal log limit during a copy if disk space is low', async () => {
    const { clock, checkpointer, state, apply } = checkpointerUnderTest(() => Promise.resolve(undefined));
    state.uncheckpointedBytes = LIMITS.uncheckpointedBytesMax + 1;
    state.freeBytes = LIMITS.diskFreeBytesMin - 1;
    await apply(100);
    let hasRoom = false;
    const room = checkpointer.waitForCapacity().then(() => (hasRoom = true));
    await clock.advance(10_000);
    expect(hasRoom).to.equal(false);
    state.freeBytes += 1;
    await clock.until(room);
  });

  it('leaves the space on a full disk to the checkpoint, even after a table copy blocked it', async () => {
    let isCopying = true;
    const { clock, checkpointer, state, apply } = checkpointerUnderTest(async () => {
      if (isCopying) return undefined;
      throw new DiskFullError('no space');
    });
    state.uncheckpointedBytes = LIMITS.uncheckpointedBytesMax + 1;
    await apply(100);
    await clock.until(checkpointer.waitForCapacity());
    isCopying = false;
    await clock.advance(1_000);
    expect(await rejectionOf(checkpointer.waitForCapacity())).to.include({ code: 'disk-full' });
  });

  it('says once that the disk is full, however often it tries, and again when it is so again', async () => {
    let isFull = true;
    const { clock, warnings, apply } = checkpointerUnderTest(async () => {
      if (isFull) throw new DiskFullError('no space');
      return undefined;
    });
    await apply(100);
    await clock.advance(60_000);
    expect(warnings).to.have.length(1);
    isFull = false;
    await clock.advance(1_000);
    isFull = true;
    await clock.advance(1_000);
    expect(warnings).to.have.length(2);
  });

  it('tries again when the disk was full, and fails for nothing else', async () => {
    let isFull = true;
    const { clock, points, failures, apply } = checkpointerUnderTest(async () => {
      if (isFull) throw new DiskFullError('no space');
      return { lsn: 100, chain: 100 };
    });
    await apply(100);
    expect(points).to.deep.equal([]);
    isFull = false;
    await clock.advance(1_000);
    expect(points).to.deep.equal([100]);
    expect(failures).to.deep.equal([]);

    const broken = checkpointerUnderTest(() => Promise.reject(new Error('disk I/O error')));
    await broken.apply(100);
    expect(broken.failures).to.have.length(1);
  });

  it('rejects waiting commits on a full disk, also after a start with a log above the limit', async () => {
    let isFull = true;
    const checkpoint = async (): Promise<LogPoint> => {
      if (isFull) throw new DiskFullError('no space');
      return { lsn: 500, chain: 500 };
    };
    // Everything is applied, but nothing was checkpointed: the next start would need the whole log again.
    const { points, checkpointer, clock, state } = checkpointerUnderTest(checkpoint, {
      appliedLsn: 500,
      checkpointedLsn: 0,
      uncheckpointedBytes: LIMITS.uncheckpointedBytesMax + 1,
    });
    expect(await rejectionOf(checkpointer.waitForCapacity())).to.include({ code: 'disk-full', status: 507 });
    isFull = false;
    await clock.until(checkpointer.waitForCapacity());
    expect(points).to.deep.equal([500]);
    state.uncheckpointedBytes = LIMITS.uncheckpointedBytesMax + 1;
    const waiting = rejectionOf(checkpointer.waitForCapacity());
    checkpointer.beginStop();
    expect(await waiting).to.include({ code: 'stopping' });
  });

  it('starts at once if a commit waits for capacity and something was applied', async () => {
    const { checkpointer, clock, apply, points, state } = checkpointerUnderTest();
    state.uncheckpointedBytes = LIMITS.uncheckpointedBytesMax + 1;
    const room = checkpointer.waitForCapacity();
    await apply(1);
    await clock.until(room);
    expect(points).to.deep.equal([1]);
  });

  it('begins after the interval where something was applied, and not where nothing was', async () => {
    const { clock, points, state, apply } = checkpointerUnderTest();
    await apply(5);
    await clock.advance(10_000);
    expect(points).to.deep.equal([5]);
    await clock.advance(60_000);
    expect(state.calls).to.equal(1);
  });

  it('runs one at a time', async () => {
    let finish!: (point: LogPoint) => void;
    const { points, state, apply, clock } = checkpointerUnderTest(
      () => new Promise((resolve) => (finish = resolve)),
    );
    await apply(100);
    await apply(300);
    expect(state.calls).to.equal(1);
    finish({ lsn: 100, chain: 100 });
    await clock.settle();
    expect(points, 'what it covered, not what was applied meanwhile').to.deep.equal([100]);
    await apply(301);
    expect(state.calls).to.equal(2);
  });

  it('asks again soon where a reader was in the way', async () => {
    let isBlocked = true;
    const { clock, points, apply, state } = checkpointerUnderTest(() =>
      Promise.resolve(isBlocked ? undefined : { lsn: 100, chain: 100 }),
    );
    await apply(100);
    await clock.advance(1_000);
    expect(points).to.deep.equal([]);
    expect(state.calls).to.be.within(3, 8);
    isBlocked = false;
    await clock.advance(1_000);
    expect(points).to.deep.equal([100]);
  });

  it('reports what fails', async () => {
    const { failures, apply } = checkpointerUnderTest(() => Promise.reject(new Error('disk I/O error')));
    await apply(100);
    expect(failures).to.have.length(1);
  });

  it('waits at its stop for the one that is running, and sets no timer any more', async () => {
    let finish!: (point: LogPoint) => void;
    const { clock, checkpointer, apply } = checkpointerUnderTest(
      () => new Promise((resolve) => (finish = resolve)),
    );
    await apply(100);
    let isStopped = false;
    void checkpointer.stop().then(() => {
      isStopped = true;
    });
    await clock.settle();
    expect(isStopped).to.be.false;
    finish({ lsn: 100, chain: 100 });
    await clock.settle();
    expect(isStopped).to.be.true;
    expect(clock.timerCount).to.equal(0);
    checkpointer.request();
    await clock.advance(60_000);
  });
});
