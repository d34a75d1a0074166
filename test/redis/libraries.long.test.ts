import { join } from 'node:path';
import { expect } from 'chai';
import { Redis } from 'ioredis';
import { TestCluster, eventually } from '../support/cluster.ts';
import { requires } from '../support/requires.ts';
import { djangoPython, outputOf, spawnGateway } from './gateway-process.ts';
import { type Replay, aspNetCache, drupalCache, springSession } from './replays.ts';

const ROUNDS_PER_PRIMARY = 3;
const ROUNDS_TIMEOUT_MS = 120_000;

describe('libraries that use hashes, sets and sorted sets', () => {
  let cluster: TestCluster;

  before(async () => {
    cluster = await TestCluster.create();
  });
  after(() => cluster.dispose());

  it('keep their locks, tags, limits and sessions on two gateways when the primary is killed', async function () {
    requires(this, 'php', 'django-admin');
    const [primary, replica] = await cluster.startPair({ arbiter: `file://${cluster.directory}/arbiter` });
    await using one = await spawnGateway([primary, replica]);
    await using two = await spawnGateway([replica, primary]);
    using control = connect(one.port);
    const ports = [one.port, two.port] as const;

    // Each workload checks its own results, and counts its rounds in `rounds:NAME` until `stop` exists.
    const workloads = {
      symfony: competeForLock(ports, join(cluster.directory, 'witness')),
      laravel: outputOf('php', 'programs/laravel_tags.php', ...ports).then(Number),
      pyrate: outputOf(djangoPython(), 'programs/sliding_window.py', ...ports).then(Number),
      spring: keepReplaying('spring', springSession, ports),
      aspnet: keepReplaying('aspnet', aspNetCache, ports),
      drupal: keepReplaying('drupal', drupalCache, ports),
    };
    const counters = Object.keys(workloads).map((name) => `rounds:${name}`);
    const storedRounds = async (): Promise<number[]> => (await control.mget(counters)).map(Number);
    const waitForRounds = async (): Promise<void> => {
      const goals = (await storedRounds()).map((rounds) => rounds + ROUNDS_PER_PRIMARY);
      await eventually(
        async () => (await storedRounds()).every((rounds, index) => rounds >= goals[index]!),
        ROUNDS_TIMEOUT_MS,
      );
    };
    const failOver = async (): Promise<void> => {
      await waitForRounds();
      await eventually(async () => (await replica.status()).failover!.isPossible);
      await primary.kill();
      await waitForRounds();
      await control.set('stop', '');
    };

    const [reportedRounds] = await Promise.all([Promise.all(Object.values(workloads)), failOver()]);
    expect(await storedRounds(), counters.join()).to.deep.equal(reportedRounds);
    expect(await replica.status()).to.include({ role: 'primary' });
  });
});

/** The client never reconnects, so that a closed connection fails the test. */
function connect(port: number): Redis & Disposable {
  const redis = new Redis(port, '127.0.0.1', { retryStrategy: () => null });
  return Object.assign(redis, { [Symbol.dispose]: () => redis.disconnect() });
}

/** Runs one process for each port, and returns the sum of their turns. */
async function competeForLock(ports: readonly number[], witnessPath: string): Promise<number> {
  const outputs = await Promise.all(
    ports.map((port) => outputOf('php', 'programs/symfony_lock.php', port, witnessPath)),
  );
  return outputs.reduce((sum, turns) => sum + Number(turns), 0);
}

/** Stores entries through one port, uses them through the other, and returns the number of rounds. */
async function keepReplaying(
  name: string,
  replay: Replay,
  ports: readonly [number, number],
): Promise<number> {
  using one = connect(ports[0]);
  using two = connect(ports[1]);
  const requestAfterFailover = await replay(one, 0);
  let rounds = 0;
  while (!(await one.exists('stop'))) {
    rounds += 1;
    const nextRequest = await replay(one, rounds);
    await nextRequest(two);
    await one.incr(`rounds:${name}`);
  }
  await requestAfterFailover(two);
  return rounds;
}
