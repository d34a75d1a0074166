import { expect } from 'chai';
import { BodyBudget } from '../../lib/base/body-budget.ts';
import { MIB } from '../../lib/base/limits.ts';
import { MemoryCluster } from '../support/memory-cluster.ts';

/** Imports lines of 10 KB on a primary, and returns the primary's positions when the import has ended. */
async function positionsAfterImport(lineCount: number): Promise<{ visible: string; applied: string }> {
  const { cluster, primary } = await MemoryCluster.pair();
  const chunks = Array.from({ length: lineCount }, (_, index) =>
    Buffer.from(`${JSON.stringify({ key: `k${index}`, value: 'v'.repeat(10_000) })}\n`),
  );
  const run = primary.node.imports.begin({
    id: undefined,
    durability: {},
    skip: 0,
    body: { next: () => Promise.resolve(chunks.shift()), stop: () => {} },
    budget: new BodyBudget(256 * MIB),
    checkKey: () => {},
    onProgress: () => {},
  });
  expect(await cluster.clock.until(run.ended)).to.equal(undefined);
  const { positions } = primary.node.report.status();
  await cluster.stopAll();
  return positions;
}

describe('the end of an import', () => {
  it('waits for the table if the import has left a large backlog', async () => {
    const { visible, applied } = await positionsAfterImport(300);
    expect(applied).to.equal(visible);
  });

  it('does not wait for the table after a few lines', async () => {
    const { visible, applied } = await positionsAfterImport(3);
    expect(applied).not.to.equal(visible);
  });
});
