import { expect } from 'chai';
import { commitSingle } from '../../support/execute.ts';
import { CommitUnderTest, watch } from '../commit-under-test.ts';

describe('the lock table', () => {
  const lock = { isLocked: (key: string) => key === 'k' };
  let test: CommitUnderTest;

  beforeEach(async () => {
    test = await CommitUnderTest.create();
  });

  const put = (key: string, value = 'v'): Promise<unknown> =>
    commitSingle(test.locks, { kind: 'put', key, value });

  async function overloadMessage(): Promise<string> {
    test.queueBytesMax = 300;
    void put('k');
    return String(await put('k').catch((error: unknown) => error));
  }

  it('holds the writes of a locked key in order, and lets others pass', async () => {
    test.locks.addLocks(lock);
    const first = watch(put('k', 'first'));
    const second = put('k', 'second');
    await test.clock.until(put('other'));
    expect(first.isSettled).to.equal(false);
    test.locks.removeLocks(lock);
    await test.clock.until(second);
    expect(test.table.get('k')!.value).to.equal('second');
  });

  it('blames a lock when it is full of writes that wait for one', async () => {
    test.locks.addLocks(lock);
    expect(await overloadMessage()).to.include('a transaction has locked the key');
  });

  it('names the cache when it is full of writes that wait for one', async () => {
    const untilMs = test.clock.monotonicMs() + 600;
    test.locks.setLeases({ hasLeasedKeys: true, invalidate: () => ({ cacheName: 'shop', untilMs }) });
    expect(await overloadMessage()).to.include('in the cache of shop');
  });
});
