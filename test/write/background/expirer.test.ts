import { expect } from 'chai';
import { spy, stub } from 'sinon';
import { MIB } from '../../../lib/base/limits.ts';
import { Expirer } from '../../../lib/write/background/expirer.ts';
import { SILENT_LOGGER } from '../../../lib/env/observe/logger.ts';
import { operationsOf } from '../../../lib/protocol/operation-codec.ts';
import { CommitUnderTest, Gate } from '../commit-under-test.ts';
import { commitSingle } from '../../support/execute.ts';

async function expirerUnderTest(options: { readonly deletesAheadMax?: number } = {}) {
  const test = await CommitUnderTest.create();
  const { table, groupCommit, clock } = test;
  const state = { isWritable: true, isAlone: true, seconds: 0 };
  const expirer = new Expirer({
    table,
    writes: groupCommit,
    clock,
    logger: SILENT_LOGGER,
    expired: { increment: () => {} },
    isWritable: () => state.isWritable,
    isAlone: () => state.isAlone,
    onSecond: () => (state.seconds += 1),
    ...options,
  });
  const setFor = (key: string, ttlMs: number): Promise<unknown> =>
    commitSingle(groupCommit, { kind: 'timed-put', key, value: 'v', expiry: { ttlMs } });
  /** Of the log from there on. */
  const deletesAfter = async (lsn: number): Promise<readonly (readonly string[])[]> => {
    const frames: string[][] = [];
    for await (const batch of test.wal.readBatches(lsn)) {
      frames.push(
        operationsOf(batch).flatMap((operation) => (operation.kind === 'delete' ? [operation.key] : [])),
      );
    }
    return frames.filter((keys) => keys.length > 0);
  };
  return { test, state, expirer, setFor, deletesAfter };
}

describe('the expirer', () => {
  it('deletes what has expired through the log, some at a time, and each key once', async () => {
    const { test, expirer, setFor, deletesAfter } = await expirerUnderTest();
    await test.clock.until(
      Promise.all(Array.from({ length: 1_200 }, (_, index) => setFor(`k${index}`, 5_000))),
    );
    await test.clock.until(setFor('later', 3_600_000));
    await test.clock.advance(100);
    expirer.wake();
    const { lsn } = test.wal.end;
    await test.clock.advance(10_000);
    const frames = await test.clock.until(deletesAfter(lsn));
    expect(frames.flat().toSorted()).to.deep.equal(
      Array.from({ length: 1_200 }, (_, index) => `k${index}`).toSorted(),
    );
    expect(Math.max(...frames.map((keys) => keys.length))).to.be.at.most(512);
    expect(test.table.get('later')?.value).to.equal('v');
    expirer.stop();
  });

  it('deletes expired keys, each once, while the store is megabytes behind the log', async () => {
    const { test, expirer, setFor, deletesAfter } = await expirerUnderTest();
    await test.clock.until(setFor('session', 1_000));
    await test.clock.advance(100);
    const applies = new Gate();
    test.gate.beforeApply = () => applies.pass();
    await test.clock.until(test.put('large', 'x'.repeat(2 * MIB)));
    expirer.wake();
    await test.clock.advance(5_000);
    expect(await test.clock.until(deletesAfter(0))).to.deep.equal([['session']]);
    expirer.stop();
    applies.open();
  });

  it('keeps up with clients that write thousands of keys in each group', async () => {
    const { test, expirer, setFor, deletesAfter } = await expirerUnderTest();
    const setMany = (prefix: string, count: number, ttlMs: number): Promise<unknown> =>
      Promise.all(Array.from({ length: count }, (_, index) => setFor(`${prefix}${index}`, ttlMs)));
    await test.clock.until(setMany('old', 8_000, 500));
    expirer.wake();
    // Each round writes 2,000 keys. A fixed batch of 512 deletes for each group would need sixteen rounds.
    let rounds = 0;
    await test.clock.advance(999);
    while (rounds < 20 && (await test.clock.until(deletesAfter(0))).flat().length < 8_000) {
      const writing = setMany(`new${(rounds += 1)}-`, 2_000, 3_600_000);
      await test.clock.until(writing);
      await test.clock.advance(1);
    }
    expect((await test.clock.until(deletesAfter(0))).flat()).to.have.length(8_000);
    expect(rounds).to.be.below(8);
    expirer.stop();
  });

  it('lets the store catch up when it makes over two deletes for each write by a client', async () => {
    const { test, expirer, setFor, deletesAfter } = await expirerUnderTest({ deletesAheadMax: 512 });
    const { clock } = test;
    const deletedCount = async (): Promise<number> => (await clock.until(deletesAfter(0))).flat().length;
    await clock.until(Promise.all(Array.from({ length: 1_200 }, (_, index) => setFor(`k${index}`, 5_000))));
    await clock.advance(2_000);
    const applies = new Gate();
    test.gate.beforeApply = () => applies.pass();
    await clock.advance(5_000);
    // The first batch is set off against the writes of the keys.
    expect(await deletedCount()).to.equal(2 * 512);
    applies.open();
    await clock.advance(1_000);
    expect(await deletedCount()).to.equal(1_200);
    expirer.stop();
  });

  it('takes larger steps once it is late', async () => {
    const { test, expirer, state, setFor } = await expirerUnderTest();
    state.isWritable = false;
    await test.clock.until(
      Promise.all(Array.from({ length: 3_000 }, (_, index) => setFor(`k${index}`, 1_000))),
    );
    expirer.wake();
    await test.clock.advance(5_000);
    const search = spy(test.table, 'expiredKeys');
    state.isWritable = true;
    await test.clock.advance(1_500);
    expect(search.args.slice(0, 2).map(([countMax]) => countMax)).to.deep.equal([512, 2_048]);
    expirer.stop();
  });

  it('deletes a damaged row only on a lone node, and not if a transaction has followed its search', async () => {
    const { test, expirer, state, setFor, deletesAfter } = await expirerUnderTest();
    const { table, clock } = test;
    await clock.until(setFor('k', 3_600_000));
    await clock.until(table.appliedThrough(table.visible.lsn));
    stub(table, 'hasChanged').returns(false);
    const search = stub(table, 'expiredKeys').resolves([]);
    for (const [isAlone, laterCount, deletes] of [
      [false, 0, []],
      [true, 1, []],
      [true, 0, [['k']]],
    ] as const) {
      state.isAlone = isAlone;
      const foundAtLsn = table.applied.lsn - laterCount;
      search.onCall(search.callCount).resolves([{ key: 'k', expiresAtMs: 0, isDamaged: true, foundAtLsn }]);
      await clock.advance(2_000);
      expect(await clock.until(deletesAfter(0))).to.deep.equal(deletes);
    }
    expirer.stop();
  });

  it('deletes nothing on a replica, where the log comes from elsewhere', async () => {
    const { test, expirer, state, setFor, deletesAfter } = await expirerUnderTest();
    state.isWritable = false;
    await test.clock.until(setFor('k', 1_000));
    await test.clock.advance(100);
    expirer.wake();
    await test.clock.advance(5_000);
    expect(await test.clock.until(deletesAfter(0))).to.deep.equal([]);
    expect(state.seconds).to.be.greaterThan(2);
    state.isWritable = true;
    await test.clock.advance(2_000);
    expect(await test.clock.until(deletesAfter(0))).to.deep.equal([['k']]);
    expirer.stop();
  });
});
