/** The primary's side of the rules in lib/redis/primary/cache-leases/README.md, on a fake clock. */
import { expect } from 'chai';
import { SILENT_LOGGER } from '../../../lib/env/observe/logger.ts';
import {
  type CacheLeaseUpdate,
  type CacheLeasePoll,
  type Offer,
  leasedKeyBytesOf,
} from '../../../lib/redis/protocol/cache-lease-document.ts';
import { formatPosition } from '../../../lib/protocol/position.ts';
import { TimeOfDay } from '../../../lib/storage/table/expiry/time-of-day.ts';
import type { CommitOutcome } from '../../../lib/write/commit-request.ts';
import {
  HONOURED_LEASE_MS,
  CacheLeaseGranter,
} from '../../../lib/redis/primary/cache-leases/cache-lease-granter.ts';
import { commitBatch, commitSingle } from '../../support/execute.ts';
import { noMetrics } from '../../support/no-metrics.ts';
import { CommitUnderTest, watch } from '../../write/commit-under-test.ts';

const REVOKED = { refusal: 'the loans are void' };
/** The primary has room for eight keys of one letter. */
const LEASED_KEY_BYTES = leasedKeyBytesOf('k');

describe('cache leases on the primary', () => {
  let test: CommitUnderTest;
  let granter: CacheLeaseGranter;
  let timeOfDay: TimeOfDay;
  let minAppliedLsn: number;
  let last: Pick<CacheLeasePoll, 'number' | 'basisId'>;

  beforeEach(async () => {
    test = await CommitUnderTest.create();
    minAppliedLsn = Infinity;
    last = { number: 0 };
    granter = newGranter({ hasMark: false });
  });

  function newGranter({ hasMark }: { readonly hasMark: boolean }): CacheLeaseGranter {
    const { clock, table, wal, groupCommit } = test;
    timeOfDay = new TimeOfDay({ clock, clusterMs: () => table.nowMs(), leads: () => true });
    return new CacheLeaseGranter({
      clock,
      groupCommit,
      roomBytes: 8 * LEASED_KEY_BYTES,
      logger: SILENT_LOGGER,
      metrics: noMetrics(),
      locks: test.locks,
      engine: { table, history: wal.history, timeOfDay, prefetchFromDisk: () => undefined },
      terms: {
        isPrimary: () => true,
        isOutwaited: () => true,
        isInStep: () => true,
        minAppliedLsn: () => minAppliedLsn,
        hasMark: () => hasMark,
        ensureMark: () => true,
      },
    });
  }

  function nextPoll(changes: Partial<CacheLeasePoll> = {}): CacheLeasePoll {
    last = { ...last, number: last.number + 1 };
    return {
      borrowerId: 'id',
      name: 'shop',
      wantsLease: true,
      hits: 0,
      offers: [],
      returns: [],
      ...last,
      ...changes,
    };
  }

  async function poll(changes: Partial<CacheLeasePoll> = {}): Promise<CacheLeaseUpdate> {
    const answer = (await test.clock.until(granter.poll(nextPoll(changes)))) as CacheLeaseUpdate;
    last = { ...last, basisId: answer.basisId };
    return answer;
  }

  function offerOf(key: string): Offer {
    const row = test.table.get(key);
    const position = row === undefined ? null : formatPosition(test.wal.history.positionOf(row.lsn));
    return { key, position, deadlineMs: null };
  }

  async function lease(...keys: readonly string[]): Promise<void> {
    await poll();
    expect(await poll({ offers: keys.map(offerOf) })).to.deep.include({ lent: keys, grantsLease: true });
  }

  function put(key: string, value = 'new'): Promise<CommitOutcome> {
    return commitSingle(test.locks, { kind: 'put', key, value });
  }

  describe('invalidation before a write', () => {
    it('holds a write of a leased key until the next poll has confirmed the invalidation, and no other write', async () => {
      await lease('k');
      const write = watch(put('k'));
      await test.clock.until(put('other'));
      expect((await poll()).recalls).to.deep.equal(['k']);
      expect(write.isSettled).to.equal(false);
      void granter.poll(nextPoll());
      await test.clock.advance(1);
      expect(write.value).to.include({ outcome: 'written' });
    });

    it('holds it for one lease at most, even if a poll has renewed the lease, and names the gateway', async () => {
      await lease('k');
      const write = watch(put('k'));
      await test.clock.advance(500);
      await poll();
      expect(write.isSettled).to.equal(false);
      await test.clock.advance(HONOURED_LEASE_MS - 500 + 1);
      expect(write.isSettled).to.equal(true);
      expect(test.locks.waitOf('k', 0)).to.include({ cacheName: 'shop' });
    });

    it('keeps the order of a key that shares a batch with a leased key', async () => {
      await lease('k');
      const operations = ['k', 'other'].map((key) => ({
        operation: { kind: 'put', key, value: 'first' } as const,
      }));
      await test.clock.until(Promise.all([commitBatch(test.locks, operations), put('other', 'second')]));
      expect(test.table.get('other')?.value).to.equal('second');
    });

    it("copies a plain set out of its connection's buffer", async () => {
      await lease('k');
      const bytes = Buffer.from('kv');
      const synced = Promise.withResolvers<unknown>();
      const listener = { onSynced: synced.resolve, onFailed: synced.reject };
      const [key, value] = [
        { bytes, start: 0, end: 1 },
        { bytes, start: 1, end: 2 },
      ];
      test.locks.execute({ kind: 'plain-set', key, value, ttlMs: undefined, listener });
      bytes.fill('x');
      await test.clock.until(synced.promise);
      expect(test.table.get('k')?.value).to.equal('v');
    });

    it('counts a held write as queued for those who wait for a flush', async () => {
      await lease('k');
      void put('k');
      const shown = new Promise((resolve) =>
        test.locks.whenFlushed(() => resolve(test.table.get('k')?.value)),
      );
      expect(await test.clock.until(shown)).to.equal('new');
    });
  });

  describe('requests for a lease', () => {
    it('refuses a key whose write is in the queue', async () => {
      await poll();
      const offers = [offerOf('k')];
      void put('k');
      expect(await poll({ offers })).to.deep.include({ lent: [], recalls: ['k'] });
    });

    it('refuses a key whose deletion an in-sync node still lacks', async () => {
      await test.clock.until(put('k'));
      minAppliedLsn = test.table.visible.lsn;
      await test.clock.until(test.delete('k'));
      await poll();
      expect(await poll({ offers: [offerOf('k')] })).to.deep.include({ lent: [], recalls: ['k'] });
    });
  });

  describe('one numbered poll', () => {
    it('ignores an overtaken poll that would start over', async () => {
      const overtaken = nextPoll();
      await lease('k');
      expect(await granter.poll(overtaken)).to.have.property('refusal');
      void put('k');
      expect(test.locks.holdsWrites).to.equal(true);
    });

    it('cancels the cache leases after a missing poll', async () => {
      await lease('k');
      nextPoll();
      expect(await poll()).to.deep.equal(REVOKED);
    });

    it('cancels the cache leases when a correction of the clock moves the deadlines', async () => {
      await lease('k');
      test.clock.jumpWall(-3_600_000);
      timeOfDay.review();
      expect(await poll()).to.deep.equal(REVOKED);
    });
  });

  describe('the primary waits for leases to end', () => {
    it('holds all writes for one lease after a restart, if the node has granted leases before', async () => {
      granter = newGranter({ hasMark: true });
      const write = watch(put('k'));
      await test.clock.advance(HONOURED_LEASE_MS - 1);
      expect(write.isSettled).to.equal(false);
      await test.clock.advance(2);
      expect(write.isSettled).to.equal(true);
    });

    it('has ended a lease only when its gateway starts over', async () => {
      await lease('k');
      const ending = watch(granter.endLeases());
      expect(await poll()).to.deep.equal(REVOKED);
      expect(ending.isSettled).to.equal(false);
      await poll();
      expect(ending.isSettled).to.equal(true);
    });
  });

  describe('gateways without a lease', () => {
    it('delays no write for a gateway that has given its lease back, and sends the invalidation with the next lease', async () => {
      await lease('k');
      await poll({ wantsLease: false });
      void put('k');
      expect(test.locks.holdsWrites).to.equal(false);
      expect(await poll()).to.deep.include({ recalls: ['k'], grantsLease: true });
    });

    it('grants no lease for 10 s to a gateway that has made a write wait', async () => {
      await lease('k');
      await test.clock.until(put('k'));
      expect(await poll()).to.include({ grantsLease: false });
      await test.clock.advance(10_000);
      expect(await poll()).to.include({ grantsLease: true });
    });

    /** Confirms an invalidation late, but within the lease. Returns the answer to that confirmation. */
    async function delayWrite(hits: number): Promise<CacheLeaseUpdate> {
      await poll({ offers: [offerOf('k')] });
      const write = put('k');
      await poll();
      await test.clock.advance(250);
      const answer = await poll({ hits });
      await test.clock.until(write);
      return answer;
    }

    it('withholds the lease of a gateway that delays writes repeatedly, and again at its next delay', async () => {
      await poll();
      expect(await delayWrite(0)).to.include({ grantsLease: true, isPenalized: false });
      expect(await delayWrite(0)).to.include({ grantsLease: false, isPenalized: true });
      await test.clock.advance(9_900);
      expect(await poll()).to.include({ grantsLease: true });
      expect(await delayWrite(0)).to.include({ grantsLease: false });
    });

    it('forgives the delays of a gateway whose hits save more', async () => {
      await poll();
      for (let count = 0; count < 4; count += 1) {
        expect(await delayWrite(20_000)).to.include({ grantsLease: true });
      }
    });
  });

  describe('bounds', () => {
    /** Lets a new gateway offer a key for each letter. */
    async function join(borrowerId: string, letters: string): Promise<CacheLeaseUpdate> {
      last = { number: 0 };
      await poll({ borrowerId });
      return poll({ borrowerId, offers: letters.split('').map(offerOf) });
    }

    it('leases to a gateway what the smaller ones leave of the room', async () => {
      await join('small', 'ab');
      const { lent, shareBytes } = await join('large', 'abcdefgh');
      expect(lent).to.have.length(6);
      expect(shareBytes).to.equal(6 * LEASED_KEY_BYTES);
    });

    it('makes room for a newcomer, within a bound even if the first gateway does not shrink', async () => {
      await join('id', 'abcdefgh');
      const first = last;
      expect((await join('new', 'abcd')).lent).to.have.length(2);
      last = first;
      expect(await poll()).to.include({ shareBytes: 6 * LEASED_KEY_BYTES });
    });

    it('cancels the cache leases of a silent gateway when another one needs the room', async () => {
      await join('id', 'abcdefgh');
      const first = last;
      await test.clock.advance(3_000);
      expect((await join('new', 'abcdefgh')).lent).to.have.length(8);
      last = first;
      expect(await poll()).to.deep.equal(REVOKED);
    });

    it('refuses a write if the held ones fill the memory of a queue', async () => {
      await lease('k');
      test.queueBytesMax = 2_000;
      const writes = [1, 2].map(() => watch(put('k', 'x'.repeat(1_000))));
      await test.clock.advance(1_000);
      expect(writes[0]!.value).to.include({ outcome: 'written' });
      expect(writes[1]!.error).to.include({ code: 'overloaded' });
    });
  });
});
