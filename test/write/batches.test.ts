import { expect } from 'chai';
import { ShiplogError } from '../../lib/base/errors.ts';
import { LIMITS, MIB } from '../../lib/base/limits.ts';
import type { ConditionalOperation, CommitOutcome } from '../../lib/write/commit-request.ts';
import { type EncodedPuts, encodeOperations, operationsOf } from '../../lib/protocol/operation-codec.ts';
import { rejectionOf } from '../env/rejection.ts';
import { row } from '../support/log-writer.ts';
import { CommitUnderTest, Gate, watch, writtenAt } from './commit-under-test.ts';
import { commitBatch, commitPlainBatch } from '../support/execute.ts';
import { onlyDeletes } from '../support/only-deletes.ts';

const put = (
  key: string,
  value = 'v',
  condition?: ConditionalOperation['condition'],
): ConditionalOperation => ({
  operation: { kind: 'put', key, value },
  condition,
});
const del = (key: string, condition?: ConditionalOperation['condition']): ConditionalOperation => ({
  operation: { kind: 'delete', key },
  condition,
});

const touch = (key: string): ConditionalOperation => ({
  operation: { kind: 'touch', key, expiry: { ttlMs: 60_000 } },
});

const puts = (...keys: readonly string[]): EncodedPuts => ({
  payload: encodeOperations(keys.map((key) => ({ kind: 'put', key, value: 'v' }))),
  operationCount: keys.length,
});

async function framesOf(test: CommitUnderTest): Promise<string[][]> {
  const frames: string[][] = [];
  for await (const batch of test.wal.readBatches(1)) {
    frames.push(
      operationsOf(batch).map((operation) => ('key' in operation ? operation.key : operation.kind)),
    );
  }
  return frames;
}

describe('a batch of encoded puts in group commit', () => {
  const request = { requestId: 'a'.repeat(32), fingerprint: 'b'.repeat(16) };

  it('is a frame of its own, which later writes of its group see', async () => {
    const test = await CommitUnderTest.create();
    const outcomes = [
      test.put('before', 'v'),
      commitPlainBatch(test.groupCommit, puts('a', 'b')),
      test.delete('a'),
      commitPlainBatch(test.groupCommit, puts('c')),
    ];
    expect(await test.clock.until(Promise.all(outcomes))).to.deep.equal([
      writtenAt(2),
      { outcome: 'written', lsns: [3, 4], endLsn: 4 },
      writtenAt(5),
      { outcome: 'written', lsns: [6], endLsn: 6 },
    ]);
    expect(await framesOf(test)).to.deep.equal([['before'], ['a', 'b'], ['a'], ['c']]);
    expect(test.count('sync'), 'one group').to.equal(1);
  });

  it('is written once, even if it is retried within its group or as a list of operations', async () => {
    const test = await CommitUnderTest.create();
    const { groupCommit } = test;
    const outcomes = [
      commitPlainBatch(groupCommit, puts('a', 'b'), { request }),
      commitPlainBatch(groupCommit, puts('a', 'b'), { request }),
      commitBatch(groupCommit, [put('a'), put('b')], { request }),
    ];
    const first = { outcome: 'written', lsns: [2, 3], endLsn: 3 };
    expect(await test.clock.until(Promise.all(outcomes))).to.deep.equal([
      first,
      { ...first, isReplayed: true },
      { ...first, isReplayed: true },
    ]);
    expect(await framesOf(test)).to.deep.equal([['a', 'b', 'answer']]);
  });

  it('is answered before its sync only on request', async () => {
    const syncs = new Gate();
    syncs.open();
    const test = await CommitUnderTest.create({
      delay: (call) => (call.name === 'sync' ? syncs.pass() : Promise.resolve()),
    });
    syncs.close();
    const [synced, taken] = [
      watch(commitPlainBatch(test.groupCommit, puts('a'))),
      watch(commitPlainBatch(test.groupCommit, puts('b', 'c'), { awaitsSync: false })),
    ];
    await test.clock.settle();
    expect([synced.isSettled, taken.value]).to.deep.equal([
      false,
      { outcome: 'accepted', isWritten: [true, true] },
    ]);
    syncs.open();
    await test.clock.settle();
    expect([synced.isSettled, test.table.get('c')?.lsn]).to.deep.equal([true, 4]);
  });

  it('is refused while the disk has space only for deletes', async () => {
    const test = await CommitUnderTest.create();
    test.diskShortage = () => onlyDeletes(new ShiplogError('disk-full', 'no room'));
    expect(
      await rejectionOf(
        test.clock.until(commitPlainBatch(test.groupCommit, puts('a'), { awaitsSync: false })),
      ),
    ).to.include({ code: 'disk-full' });
    expect([test.table.get('a'), test.groupCommit.queueBytes]).to.deep.equal([undefined, 0]);
  });
});

describe('a batch in group commit', () => {
  it('is one frame of its own with consecutive LSNs, whatever else is in its group', async () => {
    const test = await CommitUnderTest.create();
    const single = test.put('before', 'v');
    const batch = commitBatch(test.groupCommit, [put('a'), put('b'), del('a')]);
    const second = commitBatch(test.groupCommit, [put('c')]);
    const after = test.put('after', 'v');
    expect(await test.clock.until(batch)).to.deep.equal({ outcome: 'written', lsns: [3, 4, 5], endLsn: 5 });
    expect(await Promise.all([single, second, after])).to.deep.equal([
      writtenAt(2),
      { outcome: 'written', lsns: [6], endLsn: 6 },
      writtenAt(7),
    ]);
    expect(await framesOf(test)).to.deep.equal([['before'], ['a', 'b', 'a'], ['c'], ['after']]);
    expect(test.count('sync'), 'one group').to.equal(1);
    expect([test.table.get('a'), test.table.get('b')?.lsn]).to.deep.equal([undefined, 4]);
  });

  it('takes a key several times, in order, and leaves out deletes of missing keys', async () => {
    const test = await CommitUnderTest.create();
    const outcome = await test.clock.until(
      commitBatch(test.groupCommit, [del('k'), put('k', '1'), del('k'), del('k'), put('k', '2')]),
    );
    expect(outcome).to.deep.equal({ outcome: 'written', lsns: [null, 2, 3, null, 4], endLsn: 4 });
    expect(test.table.get('k')).to.deep.equal(row('2', 4));
    expect(await framesOf(test)).to.deep.equal([['k', 'k', 'k']]);
  });

  it('that writes nothing names the LSN it depends on, and waits for the sync if that is in its own group', async () => {
    const syncs = new Gate();
    const test = await CommitUnderTest.create({
      delay: (call) => (call.name === 'sync' ? syncs.pass() : Promise.resolve()),
    });
    syncs.open();
    expect(await test.clock.until(commitBatch(test.groupCommit, [del('x'), del('y')]))).to.deep.equal({
      outcome: 'written',
      lsns: [null, null],
      endLsn: 1,
    });
    await test.clock.until(test.put('k', 'v'));
    syncs.close();
    const deleted = watch(test.delete('k'));
    const batch = watch(commitBatch(test.groupCommit, [del('k')]));
    await test.clock.settle();
    expect([deleted.isSettled, batch.isSettled]).to.deep.equal([false, false]);
    syncs.open();
    await test.clock.settle();
    expect(batch.value).to.deep.equal({ outcome: 'written', lsns: [null], endLsn: 3 });
  });

  it('writes nothing if one condition fails, and says which', async () => {
    const test = await CommitUnderTest.create();
    await test.clock.until(test.put('there', 'v'));
    const outcome = await test.clock.until(
      commitBatch(test.groupCommit, [
        put('new', 'v', (lsn) => lsn === null),
        put('there', 'w', (lsn) => lsn === 1),
        put('more'),
      ]),
    );
    expect(outcome).to.deep.equal({ outcome: 'precondition-failed', index: 1, currentLsn: 2, endLsn: 2 });
    expect([
      test.table.get('new'),
      test.table.get('there')?.value,
      test.table.get('more'),
      test.wal.end.lsn,
    ]).to.deep.equal([undefined, 'v', undefined, 2]);
  });

  it('checks its conditions against the state before it, including earlier writes in the queue', async () => {
    const test = await CommitUnderTest.create();
    const seen: (number | null)[] = [];
    const see = (lsn: number | null): boolean => seen.push(lsn) > 0;
    const first = test.put('k', '1');
    const second = commitBatch(test.groupCommit, [put('k', '2', see), put('k', '3', see)]);
    expect(await test.clock.until(second)).to.deep.equal({ outcome: 'written', lsns: [3, 4], endLsn: 4 });
    expect([await first, seen]).to.deep.equal([writtenAt(2), [2, 2]]);
    const both = await test.clock.until(
      Promise.all([1, 2].map(() => commitBatch(test.groupCommit, [put('once', 'v', (lsn) => lsn === null)]))),
    );
    expect(both.map(({ outcome }) => outcome)).to.deep.equal(['written', 'precondition-failed']);
  });

  it('tells a condition that the key came and went in the same group', async () => {
    const test = await CommitUnderTest.create();
    const isUntouched = (lsn: number | null, hasUnsyncedWrite?: boolean): boolean =>
      lsn === null && !hasUnsyncedWrite;
    const outcomes = await test.clock.until(
      Promise.all([
        commitBatch(test.groupCommit, [put('k'), del('k')]),
        commitBatch(test.groupCommit, [put('other', 'v', isUntouched)]),
        commitBatch(test.groupCommit, [put('k', 'v', isUntouched)]),
      ]),
    );
    expect(outcomes.map(({ outcome }) => outcome)).to.deep.equal([
      'written',
      'written',
      'precondition-failed',
    ]);
  });

  it('is never split, and shares a group only if it fits', async () => {
    const test = await CommitUnderTest.create();
    const half = 'x'.repeat(LIMITS.groupBytesMax / 2 - 100);
    const outcomes = await test.clock.until(
      Promise.all([
        test.put('a', half),
        commitBatch(test.groupCommit, [put('b', half), put('c', 'v')]),
        commitBatch(test.groupCommit, [put('d', half), put('e', 'v')]),
      ]),
    );
    expect(outcomes.slice(1).map((each) => each.outcome === 'written' && each.lsns)).to.deep.equal([
      [3, 4],
      [5, 6],
    ]);
    expect(test.count('sync')).to.equal(2);
    expect((await framesOf(test)).map((frame) => frame.join(''))).to.deep.equal(['a', 'bc', 'de']);
  });

  it('is refused if it exceeds a frame, and takes the largest value', async () => {
    const test = await CommitUnderTest.create();
    const half = 'x'.repeat(LIMITS.batchBytesMax / 2);
    expect(await rejectionOf(commitBatch(test.groupCommit, [put('a', half), put('b', half)]))).to.include({
      code: 'batch-too-large',
      status: 413,
    });
    const many = Array.from({ length: LIMITS.batchOperationsMax + 1 }, (_, index) => put(`k${index}`));
    expect(await rejectionOf(commitBatch(test.groupCommit, many))).to.include({ code: 'batch-too-large' });
    expect(test.groupCommit.queueBytes).to.equal(0);
    expect((await test.clock.until(commitBatch(test.groupCommit, many.slice(1)))).outcome).to.equal(
      'written',
    );
    expect((await framesOf(test)).map((frame) => frame.length)).to.deep.equal([LIMITS.batchOperationsMax]);
    expect(
      (
        await test.clock.until(
          commitBatch(test.groupCommit, [put('large', 'x'.repeat(LIMITS.valueBytesMax))]),
        )
      ).outcome,
    ).to.equal('written');
  });

  it('counts in the queue by its operations and bytes, and gives both back', async () => {
    const syncs = new Gate();
    const test = await CommitUnderTest.create({
      delay: (call) => (call.name === 'sync' ? syncs.pass() : Promise.resolve()),
    });
    void test.put('a', 'v');
    await test.clock.settle();
    const batch = commitBatch(test.groupCommit, [put('b'), put('c'), del('none')]);
    expect(test.groupCommit.queueOperations).to.equal(3);
    test.queueBytesMax = test.groupCommit.queueBytes;
    expect(await rejectionOf(commitBatch(test.groupCommit, [put('d')]))).to.include({ code: 'overloaded' });
    syncs.open();
    await test.clock.until(batch);
    expect([test.groupCommit.queueOperations, test.groupCommit.queueBytes]).to.deep.equal([0, 0]);
  });

  it('fails on a full disk, and if the node loses the primary role during the sync', async () => {
    let isFull = true;
    const test = await CommitUnderTest.create({
      onCall: (call) => (isFull && call.name === 'writeAt' ? { kind: 'error', code: 'ENOSPC' } : undefined),
    });
    const full = await rejectionOf(test.clock.until(commitBatch(test.groupCommit, [put('a'), put('b')])));
    expect(full).to.have.property('code', 'disk-full');
    isFull = false;
    const lost = commitBatch(test.groupCommit, [put('a'), put('b')]);
    test.epoch = undefined;
    expect(await rejectionOf(test.clock.until(lost))).to.include({ code: 'not-primary' });
    expect(test.wal.end.lsn).to.equal(1);
  });

  it('that awaits no sync is answered when its group accepts it', async () => {
    const syncs = new Gate();
    const test = await CommitUnderTest.create({
      delay: (call) => (call.name === 'sync' ? syncs.pass() : Promise.resolve()),
    });
    const batch = watch(commitBatch(test.groupCommit, [put('a'), del('none')], { awaitsSync: false }));
    await test.clock.settle();
    expect(batch.value).to.deep.equal({ outcome: 'accepted', isWritten: [true, false] });
    expect(test.table.get('a')).to.equal(undefined);
    syncs.open();
    await test.clock.settle();
    expect(test.table.get('a')?.value).to.equal('v');
  });
});

describe('a large batch in group commit', () => {
  const request = { requestId: 'a'.repeat(32), fingerprint: 'b'.repeat(16) };
  const page = 'x'.repeat(MIB);

  it('is refused for good if it exceeds the whole queue', async () => {
    const test = await CommitUnderTest.create();
    test.queueBytesMax = 17 * MIB;
    const pages = Array.from({ length: 17 }, () => put('a', page));
    expect(await rejectionOf(commitBatch(test.groupCommit, pages))).to.include({ code: 'batch-too-large' });
  });

  it('is refused if its results exceed an idempotency record', async () => {
    const test = await CommitUnderTest.create();
    const increments = Array.from({ length: 10_000 }, (_, index): ConditionalOperation => ({
      operation: { kind: 'increment', key: `k${index}`, by: 10n ** 18n },
    }));
    const refusal = rejectionOf(commitBatch(test.groupCommit, increments, { request }));
    expect(await test.clock.until(refusal)).to.include({ code: 'batch-too-large' });
    expect(await framesOf(test)).to.deep.equal([]);
  });
});

describe('a batch with touches in group commit', () => {
  const request = { requestId: 'a'.repeat(32), fingerprint: 'b'.repeat(16) };
  /** Each of these characters takes two bytes, so the value is a little over a third of a group. */
  const third = 'ü'.repeat(Math.ceil(LIMITS.groupBytesMax / 6));

  it('sees earlier operations, keeps values, and writes nothing for a missing key', async () => {
    const test = await CommitUnderTest.create();
    const [, outcome] = await test.clock.until(
      Promise.all([
        test.put('a', 'old'),
        commitBatch(test.groupCommit, [touch('a'), touch('b'), put('b', 'new'), touch('b')]),
      ]),
    );
    expect(outcome).to.deep.equal({ outcome: 'written', lsns: [3, null, 4, 5], endLsn: 5 });
    const expiresAtMs = test.table.nowMs() + 60_000;
    expect(test.table.get('a')).to.include({ value: 'old', expiresAtMs });
    expect(test.table.get('b')).to.include({ value: 'new', expiresAtMs });
  });

  it('gives a retry the first results, although the keys have changed since', async () => {
    const test = await CommitUnderTest.create();
    const send = (): Promise<CommitOutcome> =>
      test.clock.until(commitBatch(test.groupCommit, [touch('a'), touch('b'), touch('c')], { request }));
    await test.clock.until(Promise.all([test.put('a', 'v'), test.put('c', 'v')]));
    const first = await send();
    expect(first).to.deep.equal({ outcome: 'written', lsns: [4, null, 5], endLsn: 5 });
    const large = third.repeat(3);
    await test.clock.until(Promise.all([test.delete('a'), test.put('b', 'v'), test.put('c', large)]));
    expect(await send()).to.deep.equal({ ...first, isReplayed: true });
    expect(test.table.get('b')!.expiresAtMs).not.to.be.a('number');
  });

  it('is refused if the values exceed a batch', async () => {
    const test = await CommitUnderTest.create();
    const { groupCommit, clock } = test;
    await clock.until(Promise.all([test.put('a', third), test.put('large', third.repeat(4))]));
    const frameCount = (await framesOf(test)).length;
    for (const operations of [
      Array.from({ length: 18 }, () => touch('a')),
      [...Array.from({ length: 16 }, () => touch('a')), put('b', third), put('c', third)],
    ]) {
      const refusal = rejectionOf(commitBatch(groupCommit, operations, { request, awaitsSync: false }));
      expect(await clock.until(refusal)).to.include({ code: 'batch-too-large' });
    }
    expect(await framesOf(test)).to.have.length(frameCount);
    expect(groupCommit.queueBytes).to.equal(0);
    const outcome = await clock.until(commitBatch(groupCommit, [touch('large')], { request }));
    expect(outcome).to.deep.equal({ outcome: 'written', lsns: [4], endLsn: 4 });
  });

  it('shares a group only if the values fit', async () => {
    const test = await CommitUnderTest.create();
    await test.clock.until(test.put('a', third));
    test.calls.length = 0;
    const batches = [1, 2, 3].map(() => commitBatch(test.groupCommit, [touch('a'), touch('none')]));
    const outcomes = await test.clock.until(Promise.all(batches));
    expect(outcomes.map((each) => each.outcome === 'written' && each.endLsn)).to.deep.equal([3, 4, 5]);
    expect(test.count('sync')).to.equal(2);
  });
});
