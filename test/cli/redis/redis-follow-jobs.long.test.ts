import { once } from 'node:events';
import { expect } from 'chai';
import { Queue, Worker } from 'bullmq';
import { spawnGateway } from '../../redis/gateway-process.ts';
import { TestCluster, eventually, pause } from '../../support/cluster.ts';
import { effort } from '../../support/effort.ts';
import { RedisServer } from '../../support/redis-server.ts';
import { requires } from '../../support/requires.ts';
import { Following, INTO_DATABASE } from './following.ts';

const BACKLOG = effort({ quick: 2_000, full: 100_000 });
const BULK = 1_000;

describe('a move of BullMQ with shiplog import --follow', () => {
  it(`runs each job once, with a backlog of ${BACKLOG}`, async function () {
    requires(this, 'valkey-server');
    this.timeout(30 * 60_000);
    await using redis = await RedisServer.start([], 'valkey-server');
    await using stack = new AsyncDisposableStack();
    const pair = await stack.adopt(await TestCluster.create(), (each) => each.dispose()).startPair();
    const gateway = stack.use(await spawnGateway(pair));
    const runCounts: number[] = [];
    const run = async ({ data }: { readonly data: number }): Promise<void> => {
      runCounts[data]! += 1;
    };
    const at = (port: number) => ({ connection: { host: '127.0.0.1', port } });
    const openQueue = (port: number): Queue =>
      stack.adopt(new Queue('mail', at(port)), (each) => each.close());
    const newJob = () => ({ name: 'send', data: runCounts.push(0) - 1, opts: { removeOnComplete: 100 } });

    const oldQueue = openQueue(redis.port);
    while (runCounts.length < BACKLOG + BULK) await oldQueue.addBulk(Array.from({ length: BULK }, newJob));
    await using following = new Following(redis.url, pair, INTO_DATABASE);
    const oldWorker = new Worker('mail', run, { ...at(redis.port), limiter: { max: 10, duration: 100 } });
    stack.defer(() => oldWorker.close());
    const state = { isCaughtUp: false };
    const caughtUp = following.caughtUp().finally(() => (state.isCaughtUp = true));
    // The senders keep up with the worker, so the backlog stays.
    while (!state.isCaughtUp) {
      await oldQueue.addBulk([newJob(), newJob(), { ...newJob(), opts: { delay: 500 } }]);
      await pause(20);
    }
    await caughtUp;

    const pausedAtMs = performance.now();
    await oldWorker.close();
    const ranBefore = runCounts.filter((count) => count > 0).length;
    expect(await following.stop(), following.stderr).to.equal(0);
    const newWorker = new Worker('mail', run, { ...at(gateway.port), concurrency: 64 });
    stack.defer(() => newWorker.close());
    await once(newWorker, 'completed');
    console.log(`the workers paused for ${Math.round(performance.now() - pausedAtMs)} ms`);

    expect(ranBefore).to.be.within(1, runCounts.length - BACKLOG);
    const newQueue = openQueue(gateway.port);
    const isEmpty = async () => (await newQueue.getJobCountByTypes('wait', 'delayed', 'active')) === 0;
    await eventually(async () => !runCounts.includes(0) && (await isEmpty()), 25 * 60_000);
    expect(runCounts.filter((count) => count !== 1)).to.deep.equal([]);
  });
});
