import { expect } from 'chai';
import type { PendingTransaction } from '../../../lib/redis/gateway/transactions/pending-transaction.ts';
import { type RunFacts, type RunKind, planRun } from '../../../lib/redis/gateway/transactions/run-plan.ts';

const FACTS: RunFacts = {
  expectedDeclines: { expects: ({ keys }) => keys.includes('declined') },
  cluster: { nearCache: { wants: (key) => key === 'redis/0/cached' } },
};

function write(fields: Partial<Record<keyof PendingTransaction, unknown>> = {}): PendingTransaction {
  const database = { layout: { storedKey: (key: string) => `redis/0/${key}` } };
  return { mayWrite: true, keys: ['key'], caller: {}, database, ...fields } as PendingTransaction;
}

/** Lists the runs in their order, if each declines that can. */
function runsOf(transactions: readonly PendingTransaction[], facts = FACTS): RunKind[] {
  let run = planRun(transactions, facts);
  const runs = [run];
  while (['blind', 'near-cache', 'primary'].includes(run)) {
    run = planRun(transactions, facts, run);
    runs.push(run);
  }
  return runs;
}

describe('the plan of a run', () => {
  it('sends writes to the primary, and keeps reads in the gateway', () => {
    expect(runsOf([write()])).to.deep.equal(['primary', 'optimistic']);
    expect(runsOf([write({ mayWrite: false })])).to.deep.equal(['optimistic']);
  });

  it('sends a group blindly only if all its writes are blind', () => {
    const blind = write({ blindWrites: [] });
    expect(runsOf([blind, blind])).to.deep.equal(['blind', 'primary', 'optimistic']);
    expect(runsOf([blind, write()])).to.deep.equal(['primary', 'optimistic']);
  });

  it('runs a recorded transaction alone', () => {
    const recorded = write({ recorder: {} });
    expect(runsOf([recorded])).to.deep.equal(['recorded']);
    expect(runsOf([write(), recorded])).to.deep.equal(['halves']);
  });

  it('tries the near cache first if it has all keys', () => {
    expect(runsOf([write({ keys: ['cached'] })])).to.deep.equal(['near-cache', 'primary', 'optimistic']);
    for (const keys of [[], ['cached', 'key']]) expect(planRun([write({ keys })], FACTS)).to.equal('primary');
  });

  it('skips the primary if it would decline every transaction', () => {
    const declined = write({ keys: ['declined'] });
    expect(planRun([declined], FACTS)).to.equal('optimistic');
    expect(planRun([declined, write()], FACTS)).to.equal('primary');
  });

  it('skips the primary if one transaction needs what only the gateway does', () => {
    const script = write({ hasScript: true });
    const tracked = write({ hasScript: true, caller: { onScriptReads: () => {} } });
    expect(planRun([script], FACTS)).to.equal('primary');
    expect(planRun([script], { ...FACTS, scriptBatchKeys: 100 })).to.equal('optimistic');
    expect(planRun([write(), tracked], FACTS)).to.equal('optimistic');
    expect(planRun([write(), write({ spansDatabases: true })], FACTS)).to.equal('optimistic');
  });
});
