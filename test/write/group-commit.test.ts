import { expect } from 'chai';
import { LIMITS } from '../../lib/base/limits.ts';
import { ShiplogError } from '../../lib/base/errors.ts';
import { nextTurn } from '../../lib/env/time/clock.ts';
import { rejectionOf } from '../env/rejection.ts';
import { nextEpoch } from '../storage/wal/wal-under-test.ts';
import { row } from '../support/log-writer.ts';
import { CommitUnderTest, Gate, watch, absentAt, writtenAt } from './commit-under-test.ts';
import { commitBatch, commitSingle } from '../support/execute.ts';
import { onlyDeletes } from '../support/only-deletes.ts';

describe('group commit', () => {
  it('writes and syncs once per group, and the next group gathers meanwhile', async () => {
    const syncs = new Gate();
    const test = await CommitUnderTest.create({
      delay: (call) => (call.name === 'sync' ? syncs.pass() : Promise.resolve()),
    });
    const first = watch(Promise.all([test.put('a', '1'), test.put('b', '2')]));
    await test.clock.settle();
    const second = watch(Promise.all(Array.from({ length: 50 }, (_, index) => test.put(`k${index}`, 'v'))));
    await test.clock.settle();
    expect([test.count('writeAt'), test.count('sync')], 'one group is on its way').to.deep.equal([1, 1]);
    expect(test.groupCommit.queueOperations).to.equal(50);
    expect([first.isSettled, second.isSettled], 'no answer before the sync').to.deep.equal([false, false]);
    syncs.open();
    await test.clock.settle();
    expect([test.count('writeAt'), test.count('sync')], 'all fifty went together').to.deep.equal([2, 2]);
    expect(first.value).to.deep.equal([writtenAt(2), writtenAt(3)]);
    expect(second.value?.map((outcome) => outcome.outcome === 'written' && outcome.endLsn)).to.deep.equal(
      Array.from({ length: 50 }, (_, index) => 4 + index),
    );
    expect([test.groupCommit.queueOperations, test.groupCommit.queueBytes]).to.deep.equal([0, 0]);
  });

  /** Two clients write twice, and two others once, during the first sync. */
  async function syncsWhereOthersWrite(value: string): Promise<number> {
    const syncs = new Gate();
    const test = await CommitUnderTest.create({
      delay: (call) => (call.name === 'sync' ? syncs.pass() : Promise.resolve()),
    });
    const twice = async (key: string): Promise<void> => {
      await test.put(key, 'first');
      // The way to the client and back.
      await nextTurn(test.clock);
      await test.put(key, 'second');
    };
    const first = Promise.all(['a', 'b'].map(twice));
    await test.clock.settle();
    const meanwhile = Promise.all(['c', 'd'].map((key) => test.put(key, value)));
    await test.clock.settle();
    syncs.open();
    await test.clock.until(Promise.all([first, meanwhile]));
    return test.count('sync');
  }

  it('puts the next writes of the clients just answered into one group with the waiting writes', async () => {
    expect(await syncsWhereOthersWrite('v'), 'one for the first two, one for all others').to.equal(2);
  });

  it('does not wait for more writes if the group is large already', async () => {
    expect(await syncsWhereOthersWrite('v'.repeat(150_000))).to.equal(3);
  });

  it('shows nothing before the sync', async () => {
    const syncs = new Gate();
    const test = await CommitUnderTest.create({
      delay: (call) => (call.name === 'sync' ? syncs.pass() : Promise.resolve()),
    });
    const write = test.put('key', 'value');
    await test.clock.settle();
    expect(syncs.arrivals).to.equal(1);
    expect(test.table.get('key')).to.equal(undefined);
    expect([test.wal.end.lsn, test.table.visible.lsn]).to.deep.equal([1, 1]);
    syncs.open();
    await test.clock.until(write);
    expect(test.table.get('key')).to.deep.equal(row('value', 2));
  });

  it('closes a frame at its limit of operations, and a group at its limit of bytes', async () => {
    const test = await CommitUnderTest.create();
    await test.clock.until(
      Promise.all(
        Array.from({ length: LIMITS.sharedFrameOperationsMax + 10 }, (_, index) =>
          test.put(`k${index}`, 'v'),
        ),
      ),
    );
    expect(test.count('sync'), 'two frames, one group').to.equal(1);
    const value = 'x'.repeat(LIMITS.groupBytesMax / 2 - 100);
    await test.clock.until(Promise.all(['a', 'b', 'c'].map((key) => test.put(key, value))));
    expect(test.count('sync'), 'two values fit, the third does not').to.equal(3);
  });

  it('takes one operation that is larger than a group', async () => {
    const test = await CommitUnderTest.create();
    await test.clock.until(
      Promise.all([
        test.put('small', 'v'),
        test.put('large', 'x'.repeat(LIMITS.valueBytesMax)),
        test.put('small2', 'v'),
      ]),
    );
    expect(test.table.get('large')?.value.length).to.equal(LIMITS.valueBytesMax);
    expect(test.count('sync')).to.equal(3);
  });

  describe('decides conditions when it forms a group', () => {
    it('so that of two writes with one condition only one happens', async () => {
      const test = await CommitUnderTest.create();
      const isNew = (lsn: number | null): boolean => lsn === null;
      const outcomes = await test.clock.until(
        Promise.all([
          test.put('key', 'a', isNew),
          test.put('key', 'b', isNew),
          test.put('other', 'c', isNew),
        ]),
      );
      expect(outcomes).to.deep.equal([
        writtenAt(2),
        { outcome: 'precondition-failed', index: 0, currentLsn: 2, endLsn: 2 },
        writtenAt(3),
      ]);
      expect(test.table.get('key')?.value).to.equal('a');
    });

    it('against the position that the write before it in the queue gets', async () => {
      const test = await CommitUnderTest.create();
      const seen: (number | null)[] = [];
      const outcomes = test.clock.until(
        Promise.all([
          test.put('key', 'a'),
          test.put('key', 'b', (lsn) => {
            seen.push(lsn);
            return lsn === 2;
          }),
        ]),
      );
      expect((await outcomes).map(({ outcome }) => outcome)).to.deep.equal(['written', 'written']);
      expect(seen).to.deep.equal([2]);
    });

    it('without ending the group, however many writes of one key have a condition', async () => {
      const test = await CommitUnderTest.create();
      const exists = (lsn: number | null): boolean => lsn !== null;
      const rivals = [
        test.put('hot', 'first'),
        ...Array.from({ length: 16 }, () => test.put('hot', 'v', exists)),
      ];
      const batch = commitBatch(test.groupCommit, [
        { operation: { kind: 'delete', key: 'hot' }, condition: (lsn) => lsn === 18 },
      ]);
      const [unrelated] = await test.clock.until(Promise.all([test.put('other', 'v'), batch, ...rivals]));
      expect([unrelated, test.count('sync')]).to.deep.equal([writtenAt(20), 1]);
    });

    it('and names the LSN of the refusal, not that of a later write of its group', async () => {
      const test = await CommitUnderTest.create();
      const isFree = (lsn: number | null): boolean => lsn === null;
      const outcomes = [test.put('lock', 'a', isFree), test.put('lock', 'b', isFree), test.delete('lock')];
      expect(await test.clock.until(Promise.all(outcomes))).to.deep.equal([
        writtenAt(2),
        { outcome: 'precondition-failed', index: 0, currentLsn: 2, endLsn: 2 },
        writtenAt(3),
      ]);
    });

    it('and counts a key as missing that the group has written with a past deadline', async () => {
      const test = await CommitUnderTest.create();
      const expired = { kind: 'put', key: 'lock', value: 'a', expiresAtMs: test.table.nowMs() } as const;
      const outcomes = [
        commitSingle(test.groupCommit, expired),
        test.put('lock', 'b', (lsn) => lsn === null),
      ];
      expect(await test.clock.until(Promise.all(outcomes))).to.deep.equal([writtenAt(2), writtenAt(3)]);
    });

    it('and gives out no LSN of a write that the disk then fails, even to a client that awaits no sync', async () => {
      const test = await CommitUnderTest.create({
        onCall: (call) => (call.name === 'sync' ? { kind: 'error', code: 'EIO' } : undefined),
      });
      const put = { kind: 'put', key: 'lock', value: 'b' } as const;
      const writes = [
        test.put('lock', 'a'),
        commitSingle(test.groupCommit, put, (lsn) => lsn === null, { awaitsSync: false }),
      ];
      const errors = await test.clock.until(Promise.all(writes.map(rejectionOf)));
      for (const error of errors) expect(error).to.include({ code: 'outcome-unknown' });
    });

    it('and a delete finds what was put earlier in its own batch, and misses what was deleted there', async () => {
      const test = await CommitUnderTest.create();
      const outcomes = await test.clock.until(
        Promise.all([
          test.put('key', 'a'),
          test.delete('key'),
          test.delete('key'),
          test.put('key', 'b'),
          test.delete('never'),
        ]),
      );
      expect(outcomes).to.deep.equal([writtenAt(2), writtenAt(3), absentAt(3), writtenAt(4), absentAt(1)]);
      expect(test.count('sync')).to.equal(1);
      expect(test.table.get('key')?.value).to.equal('b');
    });
  });

  it('answers a write that awaits no sync as soon as only the disk can fail it', async () => {
    const syncs = new Gate();
    const test = await CommitUnderTest.create({
      delay: (call) => (call.name === 'sync' ? syncs.pass() : Promise.resolve()),
    });
    syncs.open();
    await test.clock.until(test.put('key', 'value'));
    syncs.close();
    const plain = watch(
      commitSingle(test.groupCommit, { kind: 'put', key: 'key', value: 'next' }, undefined, {
        awaitsSync: false,
      }),
    );
    await Promise.resolve();
    expect(plain.value).to.deep.equal({ outcome: 'accepted', isWritten: [true] });
    const refused = watch(
      commitSingle(test.groupCommit, { kind: 'put', key: 'other', value: 'x' }, () => false, {
        awaitsSync: false,
      }),
    );
    const deleted = watch(
      commitSingle(test.groupCommit, { kind: 'delete', key: 'key' }, undefined, { awaitsSync: false }),
    );
    await test.clock.settle();
    expect([refused.value?.outcome, deleted.value]).to.deep.equal([
      'precondition-failed',
      { outcome: 'accepted', isWritten: [true] },
    ]);
    expect(test.table.get('key')?.value, 'nothing that is not durable can be read').to.equal('value');
    syncs.open();
    await test.clock.settle();
    expect(test.table.get('key')).to.equal(undefined);
  });

  it('lets the 404 of a delete that rests on an earlier delete of its batch wait for the sync', async () => {
    const syncs = new Gate();
    const test = await CommitUnderTest.create({
      delay: (call) => (call.name === 'sync' ? syncs.pass() : Promise.resolve()),
    });
    syncs.open();
    await test.clock.until(test.put('key', 'value'));
    syncs.close();
    const deleted = watch(test.delete('key'));
    const absent = watch(test.delete('key'));
    const unrelated = watch(test.delete('never was'));
    await test.clock.settle();
    expect(unrelated.value, 'rests on what is durable').to.deep.equal(absentAt(2));
    expect([deleted.isSettled, absent.isSettled]).to.deep.equal([false, false]);
    syncs.open();
    await test.clock.settle();
    expect([deleted.value, absent.value]).to.deep.equal([writtenAt(3), absentAt(3)]);
  });

  it('does not answer 404 if the earlier delete may not be durable', async () => {
    let isFailing = false;
    const test = await CommitUnderTest.create({
      onCall: (call) => (isFailing && call.name === 'sync' ? { kind: 'error', code: 'EIO' } : undefined),
    });
    await test.clock.until(test.put('key', 'value'));
    isFailing = true;
    const errors = await test.clock.until(
      Promise.all([rejectionOf(test.delete('key')), rejectionOf(test.delete('key'))]),
    );
    for (const error of errors) expect(error).to.include({ code: 'outcome-unknown' });
  });

  it('refuses writes while its queue is full, and accepts them again afterwards', async () => {
    const syncs = new Gate();
    const test = await CommitUnderTest.create({
      delay: (call) => (call.name === 'sync' ? syncs.pass() : Promise.resolve()),
    });
    test.queueBytesMax = 1_000;
    const onItsWay = test.put('a', 'x'.repeat(400));
    await test.clock.settle();
    const queued = test.put('b', 'x'.repeat(900));
    expect(await rejectionOf(test.put('c', 'x'.repeat(200)))).to.include({
      code: 'overloaded',
      retryAfterS: 1,
    });
    expect(test.groupCommit.queueBytes).to.be.at.most(1_000);
    syncs.open();
    await test.clock.until(Promise.all([onItsWay, queued]));
    await test.clock.until(test.put('c', 'x'.repeat(200)));
    expect(test.table.get('c')).to.not.equal(undefined);
  });

  it('counts a derived write against the bound of the queue before it is encoded', async () => {
    const test = await CommitUnderTest.create();
    const writing = commitSingle(test.groupCommit, {
      kind: 'timed-put',
      key: 'a',
      value: 'x'.repeat(500),
      expiry: 'keep',
    });
    expect(test.groupCommit.queueBytes).to.be.within(500, 550);
    await test.clock.until(writing);
    expect(test.groupCommit.queueBytes).to.equal(0);
  });

  it('answers disk-full if nothing was written, and accepts the same write once there is space', async () => {
    const test = await CommitUnderTest.create();
    test.disk.setCapacity(0);
    expect(await rejectionOf(test.clock.until(test.put('key', 'x'.repeat(2 << 20))))).to.include({
      code: 'disk-full',
    });
    expect(test.table.get('key')).to.equal(undefined);
    test.disk.setCapacity(1 << 30);
    expect(await test.clock.until(test.put('key', 'value'))).to.deep.equal(writtenAt(2));
    expect(test.poisons).to.deep.equal([]);
  });

  it('accepts only deletes while the last disk space is reserved for them', async () => {
    const test = await CommitUnderTest.create();
    await test.clock.until(Promise.all(['a', 'b', 'c'].map((key) => test.put(key, '1'))));
    test.diskShortage = () => onlyDeletes(new ShiplogError('disk-full', 'the rest is for deletes'));
    const put = { operation: { kind: 'put', key: 'd', value: '2' } } as const;
    const deletes = (['b', 'c'] as const).map((key) => ({ operation: { kind: 'delete', key } as const }));
    const outcomes = Promise.allSettled([
      test.put('a', '2'),
      test.delete('a'),
      commitBatch(test.groupCommit, deletes),
      commitBatch(test.groupCommit, [...deletes, put]),
    ]);
    expect((await test.clock.until(outcomes)).map(({ status }) => status)).to.deep.equal([
      'rejected',
      'fulfilled',
      'fulfilled',
      'rejected',
    ]);
    expect(['a', 'b', 'c', 'd'].map((key) => test.table.get(key))).to.deep.equal([
      undefined,
      undefined,
      undefined,
      undefined,
    ]);
    const untold = commitSingle(test.groupCommit, { kind: 'put', key: 'd', value: '3' }, undefined, {
      awaitsSync: false,
    });
    expect(await rejectionOf(test.clock.until(untold)), 'also where the sync is not waited for').to.include({
      code: 'disk-full',
    });
    test.diskShortage = undefined;
    expect(await test.clock.until(test.put('a', '3'))).to.include({ outcome: 'written' });
  });

  it('logs a full disk periodically, not for each write', async () => {
    const test = await CommitUnderTest.create();
    const refused = async (): Promise<void> =>
      void (await rejectionOf(test.clock.until(test.put('key', 'x'.repeat(2 << 20)))));
    test.disk.setCapacity(0);
    for (let write = 0; write < 3; write += 1) await refused();
    expect(test.warnings).to.deep.equal(['no disk space: writes are refused']);
    await test.clock.advance(60_000);
    await refused();
    expect(test.warnings).to.have.length(2);
  });

  it('answers outcome-unknown when a sync fails, says so once, and writes nothing any more', async () => {
    const test = await CommitUnderTest.create({
      onCall: (call) => (call.name === 'sync' ? { kind: 'error', code: 'EIO' } : undefined),
    });
    const errors = await test.clock.until(
      Promise.all([rejectionOf(test.put('a', '1')), rejectionOf(test.put('b', '2'))]),
    );
    for (const error of errors) expect(error).to.include({ code: 'outcome-unknown' });
    expect(await rejectionOf(test.clock.until(test.put('c', '3')))).to.include({ code: 'outcome-unknown' });
    expect(test.poisons[0]).to.include({ code: 'log-poisoned' });
    expect([test.table.get('a'), test.table.get('c')]).to.deep.equal([undefined, undefined]);
    expect(test.count('sync'), 'that descriptor is never synced again').to.equal(1);
  });

  it('answers outcome-unknown if the primary role was lost during the sync', async () => {
    const syncs = new Gate();
    const test = await CommitUnderTest.create({
      delay: (call) => (call.name === 'sync' ? syncs.pass() : Promise.resolve()),
    });
    const write = rejectionOf(test.put('key', 'value'));
    await test.clock.settle();
    const queued = rejectionOf(test.put('later', 'value'));
    test.epoch = { number: 2, id: '2e'.repeat(16) };
    syncs.open();
    expect(await test.clock.until(write)).to.include({ code: 'outcome-unknown' });
    test.epoch = undefined;
    expect(await test.clock.until(rejectionOf(test.put('more', 'value')))).to.include({
      code: 'not-primary',
    });
    await test.clock.until(queued);
  });

  it('rejects only the write whose key can not be read from the store', async () => {
    const test = await CommitUnderTest.create();
    test.gate.beforeGet = () => {
      throw new ShiplogError('store-failed', 'disk I/O error');
    };
    const put = test.put('a', '1');
    const judged = rejectionOf(test.delete('b'));
    const after = test.put('c', '3');
    expect(await test.clock.until(judged)).to.include({ code: 'store-failed' });
    await test.clock.until(Promise.all([put, after]));
    expect(await test.clock.until(rejectionOf(test.put('d', '4', () => true)))).to.include({
      code: 'store-failed',
    });
    await test.clock.until(test.put('e', '5'));
  });

  it('refuses new writes on close, and closes once the queued writes are answered', async () => {
    const syncs = new Gate();
    const test = await CommitUnderTest.create({
      delay: (call) => (call.name === 'sync' ? syncs.pass() : Promise.resolve()),
    });
    const write = watch(test.put('a', '1'));
    await test.clock.settle();
    const queued = watch(test.put('b', '2'));
    const closed = watch(test.groupCommit.close());
    expect(await rejectionOf(test.put('c', '3'))).to.include({ code: 'stopping' });
    await test.clock.settle();
    expect(closed.isSettled).to.be.false;
    syncs.open();
    await test.clock.settle();
    expect([write.value?.outcome, queued.value?.outcome, closed.isSettled]).to.deep.equal([
      'written',
      'written',
      true,
    ]);
  });

  it('rejects, as not written, a group that waits for the table when the table stops', async () => {
    const test = await CommitUnderTest.create();
    test.waitForCheckpoint = () => Promise.reject(new ShiplogError('stopping', 'this node is stopping'));
    expect(await test.clock.until(rejectionOf(test.put('a', '1')))).to.include({ code: 'stopping' });
    expect(test.count('writeAt')).to.equal(0);
  });
});

describe('Committer', () => {
  it('lets no two commits overlap', async () => {
    const syncs = new Gate();
    const test = await CommitUnderTest.create({
      delay: (call) => (call.name === 'sync' ? syncs.pass() : Promise.resolve()),
    });
    const write = test.put('a', '1');
    await test.clock.settle();
    expect(await rejectionOf(test.committer.commit([]))).to.have.property(
      'message',
      'commits must not overlap',
    );
    syncs.open();
    await test.clock.until(write);
  });

  it('waits for the checkpoint before it writes', async () => {
    const room = new Gate();
    const test = await CommitUnderTest.create();
    const writtenBefore = test.committer.writtenCount;
    test.waitForCheckpoint = () => room.pass();
    const write = watch(test.put('a', '1'));
    await test.clock.settle();
    expect([room.arrivals, test.count('writeAt'), write.isSettled]).to.deep.equal([1, 0, false]);
    expect(test.committer.isWriting, 'or a watchdog would end a node that has a sound disk').to.be.false;
    room.open();
    await test.clock.settle();
    expect(write.value?.outcome).to.equal('written');
    expect(test.committer.writtenCount).to.equal(writtenBefore + 1);
  });

  it('commits a promotion even while writes have to wait for space', async () => {
    const test = await CommitUnderTest.create();
    test.waitForCheckpoint = () => Promise.reject(new ShiplogError('disk-full', 'no space for a checkpoint'));
    expect(await rejectionOf(test.clock.until(test.put('a', '1')))).to.include({ code: 'disk-full' });
    const epoch = { number: 2, id: '2e'.repeat(16) };
    await test.clock.until(test.committer.commit([nextEpoch(test.wal, epoch)]));
    expect(test.wal.history.current).to.include(epoch);
  });
});
