import { expect } from 'chai';
import { createStubInstance } from 'sinon';
import { ShiplogError } from '../../lib/base/errors.ts';
import { ScriptThread } from '../../lib/redis/lua/script-thread.ts';
import { Database } from '../../lib/redis/store/database.ts';
import { TransactionQueue } from '../../lib/redis/transactions/transaction-queue.ts';
import { FakeClock } from '../support/fake-clock.ts';
import { SeededRandom } from '../support/seeded-random.ts';

describe('the queue of transactions', () => {
  it('answers a read that shares its group with a write above the quota', async () => {
    const database = createStubInstance(Database);
    database.read.callsFake(async (keys) => ({
      items: new Map(keys.map((key) => [key, undefined])),
      nowMs: 0,
    }));
    database.commit.callsFake(async (_rows, { writes }) => {
      if (writes.size > 0) throw new ShiplogError('quota-exceeded', 'the quota is used up');
      return true;
    });
    const queue = new TransactionQueue(database, {
      clock: new FakeClock(),
      random: new SeededRandom(1),
      scriptThread: createStubInstance(ScriptThread),
      warnOnce: () => {},
    });
    const results = await Promise.allSettled(
      ['get k', 'set k v', 'get k'].map((line) => queue.execute({ commands: [line.split(' ')] })),
    );
    expect(results.map(({ status }) => status)).to.deep.equal(['fulfilled', 'rejected', 'fulfilled']);
  });
});
