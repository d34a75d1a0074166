import { expect } from 'chai';
import { TestCluster, eventually, pause } from '../support/cluster.ts';
import { requires } from '../support/requires.ts';
import { djangoPython, outputOf, spawnGateway } from './gateway-process.ts';
import { Wire } from './wire.ts';

/** Each way to count returns the new number at the end of its last reply. */
const COUNTERS: Readonly<Record<string, string[][]>> = {
  plain: [['incr', 'plain']],
  multi: [['multi'], ['expire', 'multi', '600'], ['incr', 'multi'], ['exec']],
  script: [['eval', "return redis.call('incr', KEYS[1])", '1', 'script']],
};
/** Takes the one free seat unless the other key holds it, and gives it up otherwise. Returns how many were taken. */
const TAKE_SEAT = `
  local taken = redis.call('exists', KEYS[1], KEYS[2])
  if taken == 0 then redis.call('set', KEYS[1], 1) else redis.call('del', KEYS[1]) end
  return taken`;
/** Like a Redlock's scripts, these use database 2, whichever database their connection has. */
const ACQUIRE = "redis.pcall('select', 2) return redis.call('set', KEYS[1], ARGV[1], 'NX', 'PX', 600000)";
const RELEASE = `
  redis.pcall('select', 2)
  return redis.call('get', KEYS[1]) == ARGV[1] and redis.call('del', KEYS[1])`;

/** The clients of a database rest once they have had this many more turns than those of another. */
const LEAD_MAX = 2;

describe('three gateways', () => {
  it('give a lock to one client of any database at a time, also during a failover', async () => {
    await using resources = new AsyncDisposableStack();
    const cluster = resources.adopt(await TestCluster.create(), (each) => each.dispose());
    const nodes = await cluster.startPair({ arbiter: `file://${cluster.directory}/arbiter` });
    const [primary, replica] = nodes;
    const gateways = await Promise.all([0, 1, 2].map(async () => resources.use(await spawnGateway(nodes))));
    const turnCounts = [0, 0, 0];
    const stopping = new AbortController();
    let holder: string | undefined;
    const takeTurns = async (port: number, database: number): Promise<void> => {
      using wire = new Wire(port);
      const name = `${port}/${database}`;
      await wire.call('select', String(database));
      while (!stopping.signal.aborted) {
        // The lock is not fair. On a slow machine, the clients that need no change of database would always win.
        if (turnCounts[database]! > Math.min(...turnCounts) + LEAD_MAX) {
          await pause(5);
          continue;
        }
        const reply = await wire.call('eval', ACQUIRE, '1', 'lock', name);
        if (reply === '$-1') continue;
        expect([reply, holder]).to.deep.equal(['+OK', undefined]);
        holder = name;
        expect(await wire.call('incr', 'turns')).to.equal(`:${(turnCounts[database]! += 1)}`);
        holder = undefined;
        expect(await wire.call('eval', RELEASE, '1', 'lock', name)).to.equal(':1');
      }
    };
    const untilAllHadTurns = (): Promise<void> => {
      const before = [...turnCounts];
      return eventually(async () => turnCounts.every((count, index) => count > before[index]! + 3));
    };
    const failOver = async (): Promise<void> => {
      await untilAllHadTurns();
      await eventually(async () => (await replica.status()).failover!.isPossible);
      await primary.kill();
      await untilAllHadTurns();
      stopping.abort();
    };
    const clients = gateways.flatMap(({ port }) => [0, 1, 2].map((database) => takeTurns(port, database)));
    await Promise.all([...clients, failOver()]);
    expect(await replica.status()).to.include({ role: 'primary' });
  });
});

describe('two gateways', () => {
  let cluster: TestCluster;

  beforeEach(async () => {
    cluster = await TestCluster.create();
  });
  afterEach(() => cluster.dispose());

  for (const signal of ['SIGKILL', 'SIGSTOP'] as const) {
    it(`count exactly, keep a lock and agree, without an error, when the primary gets ${signal}`, async function () {
      requires(this, 'django-admin');
      const [primary, replica] = await cluster.startPair({ arbiter: `file://${cluster.directory}/arbiter` });
      await using one = await spawnGateway([primary, replica]);
      await using two = await spawnGateway([replica, primary]);
      using control = new Wire(one.port);
      const read = async (key: string): Promise<number> => numberIn(await control.call('get', key));
      const stopping = new AbortController();
      const routes = [
        [one.port, two.port],
        [two.port, one.port],
      ] as const;
      const countings = Object.keys(COUNTERS).map(async (key) => {
        const counts = await Promise.all(
          [...routes, ...routes].map((ports) => keepCounting(key, ports, stopping.signal)),
        );
        return [key, counts.reduce((sum, count) => sum + count)] as const;
      });
      const locking = outputOf(djangoPython(), 'programs/lock_holders.py', one.port, two.port).then(
        (turns) => ['turns', Number(turns)] as const,
      );
      const failOver = async (): Promise<void> => {
        await eventually(
          async () => (await read('turns')) > 20 && (await replica.status()).failover!.isPossible,
        );
        primary.signal(signal);
        const turns = await read('turns');
        await eventually(async () => (await read('turns')) > turns + 20);
        stopping.abort();
        await control.call('set', 'stop', '');
      };
      const [totals] = await Promise.all([Promise.all([...countings, locking]), failOver()]);
      for (const [key, total] of totals) expect(await read(key), key).to.equal(total);
      expect(await replica.status()).to.include({ role: 'primary' });
    });
  }

  it('commit no script whose read is outdated, and serve a primary that is left alone', async () => {
    const nodes = await cluster.startPair();
    const takeSeats = async (keys: readonly string[]): Promise<string[]> => {
      await using gateway = await spawnGateway(nodes);
      using wire = new Wire(gateway.port);
      await wire.call('incr', 'ready');
      await eventually(async () => (await wire.call('get', 'ready')) === '$1 2');
      const replies = [];
      while (replies.length < 300) replies.push(await wire.call('eval', TAKE_SEAT, '2', ...keys));
      return replies;
    };
    const replies = await Promise.all([takeSeats(['a', 'b']), takeSeats(['b', 'a'])]);
    expect([...new Set(replies.flat())]).to.have.members([':0', ':1']);

    await nodes[1].kill();
    await using gateway = await spawnGateway(nodes);
    using wire = new Wire(gateway.port);
    expect([await wire.call('set', 'a', 'v'), await wire.call('get', 'a')]).to.deep.equal(['+OK', '$1 v']);
  });
});

/** Counts through one port, checks each count at the other, and returns how often it has counted. */
async function keepCounting(
  key: string,
  ports: readonly [number, number],
  signal: AbortSignal,
): Promise<number> {
  using writer = new Wire(ports[0]);
  using reader = new Wire(ports[1]);
  let count = 0;
  for (; !signal.aborted; count += 1) {
    const written = numberIn((await writer.pipeline(COUNTERS[key]!)).at(-1)!);
    expect(numberIn(await reader.call('get', key)), key).to.be.at.least(written);
  }
  return count;
}

function numberIn(reply: string): number {
  expect(reply).not.to.match(/^-/m);
  return Number(/-?\d+\s*$/.exec(reply)![0]);
}
