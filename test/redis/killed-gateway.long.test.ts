import { expect } from 'chai';
import { TestCluster, eventually } from '../support/cluster.ts';
import { effort } from '../support/effort.ts';
import { spawnGateway } from './gateway-process.ts';
import { Wire, itemsOf } from './wire.ts';

const KILL_COUNT = effort({ quick: 8, full: 50 });
const WORKER_COUNT = 16;
const LATER_JOB_COUNT = 20;

describe('a gateway that is killed beside a steady sender', () => {
  it(`takes no job that is sent after the primary has seen its connections close, in ${KILL_COUNT} kills`, async function () {
    this.timeout(KILL_COUNT * 10_000);
    await using resources = new AsyncDisposableStack();
    const cluster = resources.adopt(await TestCluster.create(), (each) => each.dispose());
    const nodes = await cluster.startPair();
    const sender = resources.use(new Wire(resources.use(await spawnGateway(nodes)).port));

    for (let round = 0; round < KILL_COUNT; round += 1) {
      const queue = `jobs:${round}`;
      await using doomed = await spawnGateway(nodes);
      let takenCount = 0;
      const work = async (): Promise<void> => {
        using wire = new Wire(doomed.port);
        for (; ; takenCount += 1) await wire.call('blpop', queue, '0');
      };
      const workers = Promise.allSettled(Array.from({ length: WORKER_COUNT }, work));

      let hasSeenClose = false;
      const laterJobs: string[] = [];
      const send = async (): Promise<void> => {
        for (let job = 0; laterJobs.length < LATER_JOB_COUNT; job += 1) {
          if (hasSeenClose) laterJobs.push(String(job));
          expect(await sender.call('rpush', queue, String(job))).to.match(/^:/);
        }
      };
      const kill = async (): Promise<void> => {
        await eventually(async () => takenCount > 2 * WORKER_COUNT);
        await doomed.server.kill();
        // The kernel has closed the gateway's connections, so the primary reads that before this request.
        await nodes[0].status();
        hasSeenClose = true;
      };
      await Promise.all([send(), kill(), workers]);

      const [left] = await sender.pipeline([['lrange', queue, '0', '-1']]);
      const leftJobs = itemsOf(left!).map((item) => item.split('\r\n')[1]);
      expect(leftJobs.slice(-LATER_JOB_COUNT), `kill ${round + 1}`).to.deep.equal(laterJobs);
    }
  });
});
