import { expect } from 'chai';

import { messageOf } from '../../../lib/base/errors.ts';
import { sleep } from '../../../lib/env/time/clock.ts';
import { nodeHandler } from '../../faults/simulation/node-handler.ts';
import { write } from '../../faults/scenarios/client.ts';
import { type Machine, MemoryCluster } from '../../support/memory-cluster.ts';

describe('a planned switchover', () => {
  it('lets writes wait, whichever node they go through: none is refused', async () => {
    const cluster = new MemoryCluster(1, nodeHandler);
    // Time passes between the steps.
    cluster.network.latencyMs = () => 1;
    const disk = { delay: () => sleep(cluster.clock, 1) };
    const [a, b, c] = [
      cluster.machine('a', {}, disk),
      cluster.machine('b', { follow: 'http://a' }, disk),
      cluster.machine('c', { follow: 'http://a' }, disk),
    ];
    for (const machine of [a, b, c]) await machine.start();
    await cluster.clock.untilTrue(() =>
      [a, b, c].every(({ node }) => node.report.health().ok && node.report.status().members.length === 3),
    );

    let isOver = false;
    const answers: Promise<string>[] = [];
    const clients = [a, b, c].map(async ({ node, name }) => {
      for (let count = 0; !isOver; count += 1) {
        const key = `${name}-${count}`;
        answers.push(
          write(node, { kind: 'put', key, value: 'v' }, {}).then(
            () => 'written',
            (error: unknown) => `${key}: ${messageOf(error)}`,
          ),
        );
        await sleep(cluster.clock, 3);
      }
    });
    await cluster.clock.advance(100);
    for (const target of [b, c, a]) {
      await cluster.clock.until(promote(target));
      await cluster.clock.advance(200);
    }
    isOver = true;
    await cluster.clock.until(Promise.all(clients));
    const outcomes = await cluster.clock.until(Promise.all(answers));
    expect([...new Set(outcomes)]).to.deep.equal(['written']);
    expect(outcomes).to.have.length.greaterThan(300);
    await cluster.stopAll();
  });
});

async function promote({ node }: Machine): Promise<void> {
  for await (const event of node.admin.promote({ force: false, acceptLoss: null, isDryRun: false })) {
    if (event.type === 'refused') throw new Error(event.message);
  }
}
