import { expect } from 'chai';
import type { IdempotentRequest } from '../../lib/protocol/idempotency-record.ts';
import { operationsOf } from '../../lib/protocol/operation-codec.ts';
import type { RequestedOperation } from '../../lib/protocol/requested-operation.ts';
import type { ConditionalOperation, CommitCondition } from '../../lib/write/commit-request.ts';
import { rejectionOf } from '../env/rejection.ts';
import { CommitUnderTest, watch, absentAt, writtenAt } from './commit-under-test.ts';
import { commitBatch, commitSingle } from '../support/execute.ts';
import { onlyDeletes } from '../support/only-deletes.ts';

const request = (id: string, fingerprint = '0'): IdempotentRequest => ({
  requestId: id.repeat(32),
  fingerprint: fingerprint.repeat(16),
});
const put = (key: string, value = 'v'): RequestedOperation => ({ kind: 'put', key, value });
const del = (key: string): RequestedOperation => ({ kind: 'delete', key });
const incr = (key: string, max?: bigint): RequestedOperation => ({ kind: 'increment', key, by: 1n, max });

async function kindsOf(test: CommitUnderTest): Promise<string[][]> {
  const frames: string[][] = [];
  for await (const batch of test.wal.readBatches(1)) frames.push(operationsOf(batch).map(({ kind }) => kind));
  return frames;
}

describe('a retry with an idempotency key', () => {
  let test: CommitUnderTest;
  beforeEach(async () => {
    test = await CommitUnderTest.create();
  });

  const submit = (
    operation: RequestedOperation,
    id: string,
    condition?: CommitCondition,
  ): ReturnType<typeof commitSingle> =>
    test.clock.until(commitSingle(test.groupCommit, operation, condition, { request: request(id) }));

  it('is not executed again, and gets the first result whatever has happened since', async () => {
    expect(await submit(incr('n'), 'a')).to.deep.equal(writtenAt(2, '1'));
    expect(await submit(del('none'), 'b')).to.deep.equal(absentAt(4));
    expect(await submit(put('n'), 'c', (lsn) => lsn === null)).to.deep.equal({
      outcome: 'precondition-failed',
      index: 0,
      currentLsn: 2,
      endLsn: 5,
    });
    expect(await submit(put('other'), 'd')).to.deep.equal(writtenAt(6));
    expect(await kindsOf(test)).to.deep.equal([['put', 'answer'], ['answer'], ['answer'], ['put', 'answer']]);
    await test.clock.until(test.put('none', 'by now'));
    await test.clock.until(test.delete('n'));
    const { lsn } = test.wal.end;
    expect(await submit(incr('n'), 'a')).to.deep.equal({ ...writtenAt(2, '1'), isReplayed: true });
    expect(await submit(del('none'), 'b')).to.deep.equal({ ...absentAt(4), isReplayed: true });
    expect(await submit(put('n'), 'c', (each) => each === null)).to.deep.equal({
      outcome: 'precondition-failed',
      index: 0,
      currentLsn: 2,
      endLsn: 5,
      isReplayed: true,
    });
    expect(await submit(put('other'), 'd')).to.deep.equal({ ...writtenAt(6), isReplayed: true });
    expect(test.wal.end.lsn, 'nothing was written').to.equal(lsn);
  });

  it('waits while the first attempt is in flight', async () => {
    const both = [
      commitSingle(test.groupCommit, incr('n'), undefined, { request: request('a') }),
      commitSingle(test.groupCommit, incr('n'), undefined, { request: request('a') }),
    ];
    const another = commitSingle(test.groupCommit, incr('n'));
    expect(await test.clock.until(Promise.all([...both, another]))).to.deep.equal([
      writtenAt(2, '1'),
      { ...writtenAt(2, '1'), isReplayed: true },
      writtenAt(4, '2'),
    ]);
    expect(test.count('sync'), 'the retry does not end the group').to.equal(1);
  });

  it('is not called a reuse of its key until the first attempt is durable', async () => {
    test.disk.setCapacity(0);
    const attempts = ['0', '1'].map((fingerprint) =>
      commitSingle(test.groupCommit, put('k', 'x'.repeat(1_500_000)), undefined, {
        request: request('a', fingerprint),
      }),
    );
    const errors = await test.clock.until(Promise.all(attempts.map(rejectionOf)));
    for (const error of errors) expect(error).to.include({ code: 'disk-full' });
  });

  it('stores the outcomes of one key and of a batch in the forms that all releases read', async () => {
    const isNew = (lsn: number | null): boolean => lsn === null;
    const batch = (id: string, ...operations: readonly ConditionalOperation[]): Promise<unknown> =>
      test.clock.until(commitBatch(test.groupCommit, operations, { request: request(id) }));
    await submit(put('k'), 'a');
    await submit(incr('n'), 'b');
    await submit(del('none'), 'c');
    await submit(put('k'), 'd', isNew);
    await batch('e', { operation: del('none') }, { operation: incr('n') });
    await batch('f', { operation: put('k'), condition: isNew });
    const stored = Array.from(
      'abcdef',
      (id) => test.table.idempotencyRecordOf(request(id).requestId)?.outcome,
    );
    expect(stored).to.deep.equal([
      '',
      '{"count":"1"}',
      '{"absent":true}',
      '{"failed":2}',
      '{"written":"01","counts":{"1":"2"}}',
      '{"failed":2,"index":0}',
    ]);
  });

  it('is decided again if the first attempt was a refused increment', async () => {
    await test.clock.until(test.put('n', '5'));
    expect(await submit(incr('n', 5n), 'a')).to.include({ outcome: 'not-counted' });
    await test.clock.until(test.delete('n'));
    expect(await submit(incr('n', 5n), 'a')).to.deep.equal(writtenAt(4, '1'));
    expect(await submit(incr('n', 5n), 'a')).to.deep.equal({ ...writtenAt(4, '1'), isReplayed: true });
  });

  it('is refused and changes nothing if its content differs from the first attempt', async () => {
    await submit(put('k', '1'), 'a');
    const error = await rejectionOf(
      test.clock.until(
        commitSingle(test.groupCommit, put('k', '2'), undefined, { request: request('a', '1') }),
      ),
    );
    expect(error).to.include({ code: 'idempotency-key-reused' });
    expect(test.table.get('k')?.value).to.equal('1');
  });

  it('may be a batch', async () => {
    const batch = (
      id: string,
      ...operations: readonly ConditionalOperation[]
    ): ReturnType<typeof commitBatch> =>
      test.clock.until(commitBatch(test.groupCommit, operations, { request: request(id) }));
    const written = [{ operation: put('a', '1') }, { operation: del('none') }, { operation: incr('a') }];
    const first = { outcome: 'written', lsns: [2, null, 3], endLsn: 3, counts: new Map([[2, '2']]) };
    expect(await batch('a', ...written)).to.deep.equal(first);
    expect(await batch('a', ...written)).to.deep.equal({ ...first, isReplayed: true });
    const absent = { outcome: 'written', lsns: [null], endLsn: 5 };
    expect(await batch('b', { operation: del('none') })).to.deep.equal(absent);
    await test.clock.until(test.put('none', 'by now'));
    expect(await batch('b', { operation: del('none') })).to.deep.equal({ ...absent, isReplayed: true });
    const refused = [
      { operation: put('b') },
      { operation: put('a'), condition: (lsn: number | null) => lsn === null },
    ];
    const failed = { outcome: 'precondition-failed', index: 1, currentLsn: 3, endLsn: 7 };
    expect(await batch('c', ...refused)).to.deep.equal(failed);
    await test.clock.until(test.delete('a'));
    expect(await batch('c', ...refused)).to.deep.equal({ ...failed, isReplayed: true });
    expect(test.table.get('b')).to.equal(undefined);
  });

  it('may be answered before the sync, and is written once all the same', async () => {
    const early = (): ReturnType<typeof commitSingle> =>
      commitSingle(test.groupCommit, incr('n'), undefined, { awaitsSync: false, request: request('a') });
    expect(await test.clock.until(early())).to.deep.equal({
      outcome: 'accepted',
      isWritten: [true],
      counts: new Map([[0, '1']]),
    });
    await test.clock.settle();
    expect(await test.clock.until(early())).to.deep.equal({ ...writtenAt(2, '1'), isReplayed: true });
  });

  it('gets the first result even on a full disk', async () => {
    await submit(put('k'), 'a');
    const full = new Error('full');
    test.diskShortage = () => onlyDeletes(full as never);
    const [repeat, other] = [
      watch(commitSingle(test.groupCommit, put('k'), undefined, { request: request('a') })),
      watch(commitSingle(test.groupCommit, put('k'), undefined, { request: request('b') })),
    ];
    await test.clock.settle();
    expect(repeat.value).to.include({ isReplayed: true });
    expect(other.error).to.equal(full);
  });
});
