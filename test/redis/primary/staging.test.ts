/** The primary's side of the invariants in lib/redis/primary/staging/README.md, on a fake clock. */
import { expect } from 'chai';
import { replaceGetter, restore } from 'sinon';
import { LIMITS, MIB } from '../../../lib/base/limits.ts';
import { SILENT_LOGGER } from '../../../lib/env/observe/logger.ts';
import type { CacheLeaseUpdate, CacheLeasePoll } from '../../../lib/redis/protocol/cache-lease-document.ts';
import { pageKeyOf } from '../../../lib/protocol/pages.ts';
import { formatPosition } from '../../../lib/protocol/position.ts';
import {
  STAGING_IDLE_MS,
  STAGING_MS_MAX,
  type StagingAnswer,
} from '../../../lib/redis/protocol/staging-document.ts';
import { INDEXED_OPERATIONS_MIN } from '../../../lib/storage/table/write/indexed-frame.ts';
import { TimeOfDay } from '../../../lib/storage/table/expiry/time-of-day.ts';
import type { Commit, CommitOutcome } from '../../../lib/write/commit-request.ts';
import { CacheLeaseGranter } from '../../../lib/redis/primary/cache-leases/cache-lease-granter.ts';
import { StagedTransaction } from '../../../lib/redis/primary/staging/staged-transaction.ts';
import { StagingArea } from '../../../lib/redis/primary/staging/staging-area.ts';
import { commitBatch, commitSingle } from '../../support/execute.ts';
import { noMetrics } from '../../support/no-metrics.ts';
import { CommitUnderTest, watch } from '../../write/commit-under-test.ts';

describe('a staged transaction', () => {
  let test: CommitUnderTest;
  let granter: CacheLeaseGranter;
  let staging: StagingArea;
  let hasDiskRoom: boolean;
  let epoch: { id: string };

  beforeEach(async () => {
    test = await CommitUnderTest.create();
    const { clock, table, wal, groupCommit } = test;
    const metrics = noMetrics();
    const timeOfDay = new TimeOfDay({ clock, clusterMs: () => table.nowMs(), leads: () => true });
    const engine = { table, history: wal.history, timeOfDay, prefetchFromDisk: () => undefined };
    granter = new CacheLeaseGranter({
      clock,
      groupCommit,
      metrics,
      engine,
      logger: SILENT_LOGGER,
      locks: test.locks,
      terms: {
        isPrimary: () => true,
        isOutwaited: () => true,
        isInStep: () => true,
        minAppliedLsn: () => Infinity,
        hasMark: () => false,
        ensureMark: () => true,
      },
    });
    hasDiskRoom = true;
    epoch = { id: 'first' };
    staging = new StagingArea({
      clock,
      metrics,
      engine,
      locks: test.locks,
      epochId: () => epoch.id,
      diskReserve: { hasRoomToDelete: () => hasDiskRoom },
    });
    test.checks.push(staging);
    await clock.until(Promise.all(['a', 'b'].map((key) => test.put(key, 'an old value'))));
  });

  function stage(
    keys: readonly string[],
    { id = 'own', attempt = 1, part = 0 } = {},
  ): Promise<StagingAnswer> {
    const deletes = keys.map((key) => ({ operation: { kind: 'delete', key } as const }));
    return test.clock.until(staging.execute({ id, step: 'stage', attempt, part }, deletes));
  }

  function startCommit(
    { id = 'own', attempt = 1, partCount = 1 } = {},
    quota?: Commit['quota'],
  ): Promise<CommitOutcome> {
    const fields = {
      ownLocks: staging.locksOf(id),
      origin: { step: { id, step: 'commit', attempt, partCount } },
    };
    const operations = [{ operation: { kind: 'put', key: 'done', value: '1' } as const }];
    return commitBatch(test.locks, operations, { ...fields, quota });
  }

  const commit = async (...terms: Parameters<typeof startCommit>): Promise<string> =>
    (await test.clock.until(startCommit(...terms))).outcome;
  const existing = (): string[] => ['a', 'b', 'done'].filter((key) => test.table.get(key) !== undefined);
  const put = (key: string): Promise<CommitOutcome> =>
    commitSingle(test.locks, { kind: 'put', key, value: 'new' });

  it('writes its batch and its deletes as one frame, without missing keys and repeated parts', async () => {
    const frameSizes: number[] = [];
    test.committer.onCommitted((batches) =>
      frameSizes.push(...batches.map((each) => each.lastLsn - each.firstLsn + 1)),
    );
    await stage(['a', 'missing']);
    await stage(['b'], { part: 1 });
    await stage(['b'], { part: 1 });
    await commit({ partCount: 2 });
    expect([existing(), frameSizes]).to.deep.equal([['done'], [3]]);
  });

  it('does not commit if the locks of an earlier part have timed out', async () => {
    await stage(['a']);
    await test.clock.advance(STAGING_IDLE_MS + 1);
    await stage(['b'], { part: 1 });
    expect([await commit({ partCount: 2 }), existing()]).to.deep.equal(['precondition-failed', ['a', 'b']]);
  });

  it('does not commit in a later epoch', async () => {
    await stage(['a']);
    epoch.id = 'second';
    expect([await commit(), existing()]).to.deep.equal(['precondition-failed', ['a', 'b']]);
  });

  it('forgets the deletes of an earlier attempt, even if they arrive late', async () => {
    await stage(['a']);
    await stage(['b'], { attempt: 2 });
    await stage(['a'], { part: 1 });
    await commit({ attempt: 2 });
    expect(existing()).to.deep.equal(['a', 'done']);
  });

  it('holds a write back while it is renewed, but not for ever', async () => {
    await stage(['a']);
    const write = watch(put('a'));
    let elapsedMs = 0;
    for (; !write.isSettled && elapsedMs < 2 * STAGING_MS_MAX; elapsedMs += 2_000) {
      await staging.execute({ id: 'own', step: 'renew' }, []);
      await test.clock.advance(2_000);
    }
    expect(elapsedMs).to.be.within(STAGING_MS_MAX, STAGING_MS_MAX + 2 * STAGING_IDLE_MS);
  });

  it('waits for an older transaction, and aborts a younger one', async () => {
    await stage(['a']);
    await stage(['b'], { id: 'younger' });
    expect(await stage(['a'], { id: 'younger', part: 1 })).to.deep.equal({ isBlocked: true });
    await stage(['b'], { part: 1 });
    expect(await commit({ id: 'younger' })).to.equal('precondition-failed');
    expect(await commit({ partCount: 2 })).to.equal('written');
  });

  it('reports a key as changed if a write of it was queued before the lock', async () => {
    const readLsn = test.table.get('a')!.lsn;
    void put('a');
    const staged = staging.execute({ id: 'own', step: 'stage', attempt: 1, part: 0 }, [
      { operation: { kind: 'delete', key: 'a' }, condition: (lsn) => lsn === readLsn },
    ]);
    expect(await test.clock.until(staged)).to.deep.equal({ changed: [0] });
    expect([await commit(), test.table.get('a')?.value]).to.deep.equal(['precondition-failed', 'new']);
  });

  it('waits while 64 others are open', async () => {
    for (let index = 0; index < 64; index += 1) await stage([`key${index}`], { id: `other${index}` });
    expect(await stage(['a'])).to.deep.equal({ isBlocked: true });
    await staging.execute({ id: 'other0', step: 'abort' }, []);
    expect(await stage(['a'])).to.deep.equal({ changed: [] });
  });

  describe('at the memory limit of 384 MiB', () => {
    const takeEach = (bytes: number): unknown =>
      replaceGetter(StagedTransaction.prototype, 'bytes', () => bytes);

    afterEach(() => restore());

    it('is refused if it exceeds the limit alone', async () => {
      takeEach(385 * MIB);
      expect(await stage(['a']).catch((error: unknown) => error)).to.include({ code: 'batch-too-large' });
    });

    it('waits for the memory of an older transaction, and takes that of a younger one', async () => {
      await stage(['a']);
      await stage(['b'], { id: 'younger' });
      takeEach(200 * MIB);
      expect(await stage(['c'], { id: 'younger', part: 1 })).to.deep.equal({ isBlocked: true });
      await stage(['d'], { part: 1 });
      expect(await commit({ id: 'younger' })).to.equal('precondition-failed');
    });
  });

  it('shows its deletes to a check that is queued right behind its commit', async () => {
    await stage(['a']);
    void startCommit();
    const check = commitSingle(test.locks, { kind: 'check', key: 'a' }, (lsn) => lsn !== null);
    expect(await test.clock.until(check)).to.include({ outcome: 'precondition-failed' });
  });

  it('takes its keys out of near caches, and keeps them out', async () => {
    let last: Pick<CacheLeasePoll, 'number' | 'basisId'> = { number: 1 };
    const offer = async (...keys: string[]): Promise<CacheLeaseUpdate> => {
      const offers = keys.map((key) => {
        const position = formatPosition(test.wal.history.positionOf(test.table.get(key)!.lsn));
        return { key, position, deadlineMs: null };
      });
      const poll = {
        borrowerId: 'id',
        name: 'shop',
        wantsLease: true,
        hits: 0,
        offers,
        returns: [],
        ...last,
      };
      const news = (await test.clock.until(granter.poll(poll))) as CacheLeaseUpdate;
      last = { number: last.number + 1, basisId: news.basisId };
      return news;
    };
    await offer();
    expect((await offer('a')).lent).to.deep.equal(['a']);
    await stage(['a', 'b']);
    expect((await offer()).recalls).to.deep.equal(['a']);
    expect((await offer('b')).lent).to.deep.equal([]);
  });

  it('may store as much as it deletes at a full quota', async () => {
    const addedBytes: number[] = [];
    await stage(['a']);
    const full = { name: 'team', quotaBytes: 1, usedBytes: 1, isReached: true, refuse: () => expect.fail() };
    await commit({}, { ...full, admit: (growth) => void addedBytes.push(growth.addedBytes) });
    expect(addedBytes).to.deep.equal([0]);
  });

  it('is refused, and keeps its locks, if the disk has no room for it', async () => {
    hasDiskRoom = false;
    await stage(['a']);
    expect(await commit().catch(String)).to.include('disk is too full');
    expect([existing(), test.locks.isLocked('a')]).to.deep.equal([['a', 'b'], true]);
  });

  it('deletes no page of a collection', async () => {
    expect(await stage([pageKeyOf('a', '1'.repeat(32))]).catch(String)).to.include('none of a page');
  });

  it('shows a frame that was indexed in slices, also for cached rows (slow)', async () => {
    const keys = Array.from({ length: INDEXED_OPERATIONS_MIN }, (_, index) => `key${index}`);
    for (let start = 0; start < keys.length; start += LIMITS.batchOperationsMax) {
      const part = keys.slice(start, start + LIMITS.batchOperationsMax);
      const puts = part.map((key) => ({ operation: { kind: 'put', key, value: '' } as const }));
      await test.clock.until(commitBatch(test.locks, puts));
    }
    await stage(['a', ...keys]);
    const storing = Promise.withResolvers<void>();
    test.gate.beforeApply = () => storing.promise;
    const firstLsn = test.committer.endLsn + 1;
    expect(existing()).to.deep.equal(['a', 'b']);
    await commit();
    expect([existing(), test.table.get('done')!.lsn]).to.deep.equal([['b', 'done'], firstLsn]);
    storing.resolve();
    await test.clock.until(test.table.appliedThrough(test.committer.endLsn));
    expect(keys.filter((key) => test.gate.store.has(key))).to.deep.equal([]);
  });
});
