import { expect } from 'chai';
import * as fc from 'fast-check';
import { restore, stub } from 'sinon';
import { DiskFullError, ShiplogError } from '../../../lib/base/errors.ts';
import { LIMITS, MIB } from '../../../lib/base/limits.ts';
import { INDEXED_OPERATIONS_MIN } from '../../../lib/storage/table/write/indexed-frame.ts';
import { rejectionOf } from '../../env/rejection.ts';
import { row } from '../../support/log-writer.ts';
import { MemoryStore, digestOf } from '../../support/memory-store.ts';
import { CommitUnderTest, Gate, watch, absentAt, writtenAt } from '../../write/commit-under-test.ts';
import { frame } from '../wal/wal-under-test.ts';

describe('VisibleTable', () => {
  afterEach(() => restore());

  it('shows from memory what the store has not applied, deletes too', async () => {
    const applies = new Gate();
    const test = await CommitUnderTest.create();
    await test.clock.until(test.put('gone', 'was here'));
    test.gate.beforeApply = () => applies.pass();
    await test.clock.until(Promise.all([test.put('key', 'a'), test.delete('gone')]));
    await test.clock.until(test.put('key', 'b'));
    expect(test.table.get('key')).to.deep.equal(row('b', 5));
    expect(test.table.get('gone')).to.equal(undefined);
    expect(test.gate.store.get('gone'), 'the store is behind').to.not.equal(undefined);
    expect([test.table.visible.lsn, test.table.applied.lsn]).to.deep.equal([5, 2]);
    applies.open();
    await test.clock.settle();
    expect(test.table.applied.lsn).to.equal(5);
    expect(test.table.unappliedBytes).to.equal(0);
    expect(test.gate.store.get('key')).to.deep.equal(row('b', 5));
    expect(test.table.get('gone')).to.equal(undefined);
  });

  it('knows that a missing key may have come and gone in a batch with very many operations', async () => {
    const test = await CommitUnderTest.create();
    const beforeLsn = test.table.visible.lsn;
    await test.clock.until(test.put('key', 'v'));
    const deletes = Array.from(
      { length: INDEXED_OPERATIONS_MIN },
      (_, index) => ({ kind: 'delete', key: index === 0 ? 'key' : `other ${index}` }) as const,
    );
    await test.clock.until(test.committer.commit([frame(deletes, test.wal.history.current)]));
    await test.clock.until(test.table.appliedThrough(test.table.visible.lsn));
    expect(test.table.get('key')).to.equal(undefined);
    expect(test.table.absentSinceLsn('key')).to.be.above(beforeLsn);
  });

  it('keeps a row that was read in reach of its bytes, as it is visible now, and that there is none', async () => {
    const test = await CommitUnderTest.create();
    const key = Buffer.from('key');
    const valueInMemory = (): string | null | undefined => {
      const found = test.table.cachedRows.find(key, 0, key.length);
      return found?.isAbsent ? null : found?.bytes.toString('utf8', found.valueStart, found.valueEnd);
    };
    await test.clock.until(test.put('key', 'a'));
    await test.clock.settle();
    expect(valueInMemory(), 'written').to.equal('a');
    test.table.cachedRows.clear();
    expect(test.table.get('key')?.value).to.equal('a');
    expect(valueInMemory()).to.equal('a');
    const applies = new Gate();
    test.gate.beforeApply = () => applies.pass();
    await test.clock.until(test.put('key', 'new'));
    expect(valueInMemory(), 'before the store has it').to.equal('new');
    await test.clock.until(test.delete('key'));
    expect(valueInMemory()).to.equal(undefined);
    applies.open();
    await test.clock.settle();
    expect(test.table.get('key')).to.equal(undefined);
    expect(valueInMemory()).to.equal(null);
    await test.clock.until(test.put('key', 'once more'));
    expect(valueInMemory()).to.equal('once more');
  });

  it('gives a store that is behind several buffers in one transaction, but one on a full disk (slow)', async () => {
    for (const isDiskFull of [false, true]) {
      const test = await CommitUnderTest.create();
      const value = 'x'.repeat(8 * MIB);
      const applies = new Gate();
      test.gate.beforeApply = () => applies.pass();
      for (const key of ['a', 'b', 'c', 'd']) await test.clock.until(test.put(key, value));
      const sizes: number[] = [];
      test.gate.beforeApply = (batches) => {
        if (isDiskFull && batches.length > 1) return Promise.reject(new DiskFullError('no space'));
        sizes.push(batches.length);
        return Promise.resolve();
      };
      applies.open();
      await test.clock.until(test.table.appliedThrough(test.table.visible.lsn));
      expect(sizes).to.deep.equal(isDiskFull ? [1, 1, 1] : [3]);
      expect(test.table.unappliedBytes).to.equal(0);
      expect(test.gate.store.get('d')?.value === value).to.equal(true);
    }
  });

  it('applies a buffer in several transactions if each key of a large table costs a page', async () => {
    const test = await CommitUnderTest.create();
    stub(MemoryStore.prototype, 'sizeBytes').returns(1_000 * MIB);
    const applies = new Gate();
    test.gate.beforeApply = (batches) => {
      const bytes = batches.reduce((sum, { payload }) => sum + payload.length, 0);
      Object.assign(test.gate.store, { lastWrittenBytes: 20 * bytes });
      return applies.pass();
    };
    const keys = ['first', 'a', 'b', 'c', 'd', 'e'];
    for (const key of keys) await test.clock.until(test.put(key, key.repeat(MIB)));
    applies.open();
    await test.clock.until(test.table.appliedThrough(test.table.visible.lsn));
    expect(test.gate.applies, 'the last LSN of each transaction').to.deep.equal([2, 4, 6, 7]);
    expect(test.table.unappliedBytes).to.equal(0);
    for (const key of keys) expect(test.gate.store.get(key)?.value === key.repeat(MIB), key).to.equal(true);
  });

  it('applies the rest of a buffer without another delay', async () => {
    stub(MemoryStore.prototype, 'sizeBytes').returns(1_000 * MIB);
    const test = await CommitUnderTest.create({ applyDelayMs: 1_000 });
    await test.clock.until(test.table.appliedThrough(test.table.visible.lsn));
    for (const key of ['a', 'b', 'c']) await test.clock.until(test.put(key, key.repeat(MIB)));
    await test.clock.advance(1_500);
    expect(test.gate.applies, 'the last LSN of each transaction').to.deep.equal([1, 3, 4]);
  });

  it('tells what has happened to keys since, whether the store has it by now or not', async () => {
    const test = await CommitUnderTest.create();
    for (const key of ['same', 'changed', 'gone', 'pending']) await test.clock.until(test.put(key, 'a'));
    await test.clock.until(test.table.appliedThrough(test.table.visible.lsn));
    const lsn = test.table.visible.lsn;
    await test.clock.until(test.put('changed', 'b'));
    await test.clock.until(test.delete('gone'));
    await test.clock.until(test.table.appliedThrough(test.table.visible.lsn));
    const appliedLsn = test.table.applied.lsn;
    await test.clock.until(test.put('pending', 'b'));
    const changedSince = (foundAtLsn: number, keys: readonly string[]): readonly string[] =>
      keys.filter((key) => test.table.hasChanged(key, foundAtLsn));
    expect(changedSince(lsn, ['same', 'changed', 'gone', 'pending'])).to.deep.equal([
      'changed',
      'gone',
      'pending',
    ]);
    expect(changedSince(lsn + 1, ['changed']), 'written up to there').to.deep.equal([]);
    expect(
      changedSince(appliedLsn, ['same', 'changed', 'pending']),
      'read from the store after that',
    ).to.deep.equal(['pending']);
  });

  it('keeps the later write of a key in memory when an earlier one is applied', async () => {
    const applies = new Gate();
    const test = await CommitUnderTest.create();
    test.gate.beforeApply = () => applies.pass();
    await test.clock.until(test.put('key', 'a'));
    await test.clock.settle();
    await test.clock.until(test.put('key', 'b'));
    applies.open();
    applies.close();
    await test.clock.settle();
    expect(test.gate.store.get('key'), 'the first transaction').to.deep.equal(row('a', 2));
    expect(test.table.get('key')).to.deep.equal(row('b', 3));
    applies.open();
    await test.clock.settle();
    expect(test.table.get('key')).to.deep.equal(row('b', 3));
  });

  it('always shows the newest durable write of every key, whenever transactions come and go', async () => {
    const steps = fc.array(
      fc.record({ key: fc.constantFrom('a', 'b', 'c'), kind: fc.constantFrom('put', 'delete', 'apply') }),
      { maxLength: 40 },
    );
    await fc.assert(
      fc.asyncProperty(steps, async (steps) => {
        const test = await CommitUnderTest.create();
        const applies: (() => void)[] = [];
        test.gate.beforeApply = () => new Promise<void>((resolve) => applies.push(resolve));
        const model = new Map<string, string>();
        for (const [index, { key, kind }] of steps.entries()) {
          if (kind === 'put') {
            await test.clock.until(test.put(key, `${index}`));
            model.set(key, `${index}`);
          } else if (kind === 'delete') {
            const outcome = await test.clock.until(test.delete(key));
            const endLsn = test.wal.end.lsn;
            expect(outcome).to.deep.equal(model.delete(key) ? writtenAt(endLsn) : absentAt(endLsn));
          } else {
            applies.shift()?.();
            await test.clock.settle();
          }
          for (const each of ['a', 'b', 'c']) expect(test.table.get(each)?.value).to.equal(model.get(each));
        }
      }),
      { numRuns: 40 },
    );
  });

  it('gathers what became durable during one transaction into the next', async () => {
    const applies = new Gate();
    const test = await CommitUnderTest.create();
    test.gate.beforeApply = () => applies.pass();
    for (let index = 0; index < 30; index += 1) await test.clock.until(test.put(`k${index}`, 'v'));
    applies.open();
    await test.clock.settle();
    expect(test.gate.applies).to.deep.equal([2, 31]);
  });

  it('pauses while the store has no space, goes on by itself, and loses nothing', async () => {
    const test = await CommitUnderTest.create();
    let isFull = true;
    let tries = 0;
    test.gate.beforeApply = () => {
      tries += 1;
      return isFull ? Promise.reject(new DiskFullError('SQLite found no space')) : Promise.resolve();
    };
    await test.clock.until(test.put('key', 'value'));
    await test.clock.advance(10_000);
    expect(test.table.get('key')?.value).to.equal('value');
    expect(test.table.applied.lsn).to.equal(1);
    expect(tries).to.be.within(5, 15);
    expect(test.warnings).to.deep.equal(['the store has no disk space; trying again']);
    isFull = false;
    await test.clock.advance(2_000);
    expect(test.table.applied.lsn).to.equal(2);
    expect(test.failures).to.deep.equal([]);
  });

  it('tells writers that the disk is full, once the store is too far behind, and can be stopped meanwhile (slow)', async () => {
    const test = await CommitUnderTest.create();
    let isFull = true;
    test.gate.beforeApply = () =>
      isFull ? Promise.reject(new DiskFullError('SQLite found no space')) : Promise.resolve();
    await fillToBound(test);
    expect(await rejectionOf(test.clock.until(test.put('more', 'x')))).to.include({ code: 'disk-full' });
    isFull = false;
    await test.clock.advance(2_000);
    expect(await test.clock.until(test.put('more', 'x'))).to.include({ outcome: 'written' });
    isFull = true;
    await test.clock.until(test.put('last', 'x'));
    await test.clock.until(test.table.stop());
    expect(test.clock.timerCount).to.equal(0);
  });

  it('rejects commits that wait for capacity when it stops (slow)', async () => {
    const applies = new Gate();
    const test = await CommitUnderTest.create();
    test.gate.beforeApply = () => applies.pass();
    await fillToBound(test);
    const waiting = watch(test.put('more', 'x'));
    await test.clock.settle();
    expect(waiting.isSettled, 'above the bound, writes wait for the store').to.be.false;
    test.table.beginStop();
    await test.clock.settle();
    expect(waiting.error).to.include({ code: 'stopping' });
    applies.open();
  });

  it('reports a failed store once, and rejects waiting commits (slow)', async () => {
    const applies = new Gate();
    const test = await CommitUnderTest.create();
    test.gate.beforeApply = () =>
      applies.pass().then(() => Promise.reject(new ShiplogError('store-failed', 'disk I/O error')));
    await fillToBound(test);
    const waiting = watch(test.put('more', 'x'));
    await test.clock.settle();
    expect(waiting.isSettled).to.be.false;
    applies.open();
    await test.clock.settle();
    expect(test.failures).to.have.length(1);
    expect(test.failures[0]).to.include({ code: 'store-failed' });
    expect(waiting.error).to.include({ code: 'outcome-unknown' });
    const stopped = watch(test.table.stop());
    await test.clock.settle();
    expect(stopped.isSettled).to.be.true;
  });

  describe('digestAt', () => {
    it('makes few at once, and refuses the next', async () => {
      const test = await CommitUnderTest.create();
      let begun = 0;
      test.gate.store.beginDigest = () => {
        begun += 1;
        return { begun: Promise.resolve(), digest: new Promise(() => {}) };
      };
      for (let count = 0; count < LIMITS.digestsMax; count += 1) {
        void test.table.digestAt(0);
        await test.clock.settle();
      }
      expect(await test.clock.until(rejectionOf(test.table.digestAt(0)))).to.include({ code: 'overloaded' });
      expect(begun).to.equal(LIMITS.digestsMax);
    });

    it('gives the digest at the first end of a batch at or after the LSN, though more is durable', async () => {
      const applies = new Gate();
      const test = await CommitUnderTest.create();
      test.gate.beforeApply = () => applies.pass();
      // One batch holds LSNs 2 … 4, the next 5 … 7.
      for (const round of [1, 2]) {
        await test.clock.until(Promise.all(['a', 'b', 'c'].map((key) => test.put(key, `${round}`))));
      }
      const digest = test.table.digestAt(3);
      applies.open();
      const { lsn, rowCount, sha256 } = await test.clock.until(digest);
      expect({ lsn, rowCount }).to.deep.equal({ lsn: 4, rowCount: 3 });
      expect(sha256).to.equal(
        digestOf(new Map(['a', 'b', 'c'].map((key, index) => [key, row('1', 2 + index)]))).sha256,
      );
    });

    it('gives it at once where the LSN is applied, and waits where it is still to come', async () => {
      const test = await CommitUnderTest.create();
      await test.clock.until(test.put('key', 'a'));
      await test.clock.settle();
      expect((await test.clock.until(test.table.digestAt(0))).lsn).to.equal(2);
      const later = watch(test.table.digestAt(4));
      await test.clock.until(test.put('key', 'b'));
      await test.clock.settle();
      expect(later.isSettled).to.be.false;
      await test.clock.until(test.put('key', 'c'));
      await test.clock.settle();
      expect(later.value?.lsn).to.equal(4);
    });

    it('removes an aborted request', async () => {
      const test = await CommitUnderTest.create();
      const giving = new AbortController();
      const digests = Array.from({ length: 100 }, () =>
        rejectionOf(test.table.digestAt(1_000, giving.signal)),
      );
      expect(test.table.waitingDigests).to.equal(100);
      giving.abort(new Error('no more time'));
      for (const error of await Promise.all(digests)) {
        expect(error).to.have.property('message', 'no more time');
      }
      expect(test.table.waitingDigests).to.equal(0);
    });
  });
});

async function fillToBound(test: CommitUnderTest): Promise<void> {
  const value = 'x'.repeat(LIMITS.valueBytesMax);
  for (let count = 0; count < 4; count += 1) await test.clock.until(test.put(`k${count}`, value));
}
