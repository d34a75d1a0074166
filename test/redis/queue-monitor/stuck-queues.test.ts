import { spawnSync } from 'node:child_process';
import { writeFileSync } from 'node:fs';
import { expect } from 'chai';
import { type Queue, type QueuesDocument, isStuck } from '../../../lib/protocol/queues-document.ts';
import { type NodeProcess, TestCluster, eventually } from '../../support/cluster.ts';
import { LAUNCHER } from '../../support/program.ts';
import { type GatewayProcess, spawnGateway } from '../gateway-process.ts';
import { Wire } from '../wire.ts';

describe('stuck job queues', () => {
  let cluster: TestCluster;
  let primary: NodeProcess;
  let replica: NodeProcess;
  let gateway: GatewayProcess;
  let redis: Wire;

  before(async () => {
    cluster = await TestCluster.create();
    configure({});
    [primary, replica] = await cluster.startPair({ config: `${cluster.directory}/config.json` });
    gateway = await spawnGateway([primary, replica], '--prefix', 'shop/7/');
    redis = new Wire(gateway.port);
    await redis.call('rpush', 'queue:first', 'job');
    await untilStuck('queue:first');
  });
  beforeEach(() => redis.call('flushdb'));
  after(async () => {
    redis[Symbol.dispose]();
    await gateway[Symbol.asyncDispose]();
    await cluster.dispose();
  });

  function configure(options: object): void {
    writeFileSync(`${cluster.directory}/config.json`, JSON.stringify({ queueStuckMs: 100, ...options }));
  }
  async function queueOf(name: string): Promise<Queue | undefined> {
    const { queues } = JSON.parse(
      (await primary.request('GET', '/queues?sites=true')).body,
    ) as QueuesDocument;
    return queues.find(({ key }) => key === `shop/7/0/${name}`);
  }
  async function untilStuck(name: string): Promise<Queue> {
    await eventually(async () => (await queueOf(name))?.stall?.isStuck === true);
    return (await queueOf(name))!;
  }
  async function expectRestartBy(name: string, take: () => Promise<unknown>): Promise<void> {
    await untilStuck(name);
    const beganMs = performance.now();
    await take();
    const { stall } = (await queueOf(name))!;
    expect(stall!.durationMs).to.be.at.most(Math.ceil(performance.now() - beganMs));
  }
  async function expectNoRestartBy(name: string, remove: () => Promise<unknown>): Promise<void> {
    const before = await untilStuck(name);
    const sinceMs = performance.now();
    await remove();
    const passedMs = Math.floor(performance.now() - sinceMs);
    const { stall } = (await queueOf(name))!;
    expect(stall!.durationMs).to.be.at.least(before.stall!.durationMs + passedMs - 1);
  }
  const status = (...flags: readonly string[]) =>
    spawnSync(LAUNCHER, ['status', primary.url, ...flags], { encoding: 'utf8' });

  it('include a backlog that no longer grows, until a job is taken', async () => {
    await redis.call('rpush', 'queue:mail', 'x'.repeat(200_000), 'b', 'c');
    // The gateway runs this pop itself, because the primary declines a reply of this size.
    await expectRestartBy('queue:mail', () => redis.call('lpop', 'queue:mail'));
    await expectRestartBy('queue:mail', () =>
      redis.pipeline([['multi'], ['lpop', 'queue:mail'], ['rpush', 'queue:mail', 'd'], ['exec']]),
    );
    await expectRestartBy('queue:mail', async () => {
      await redis.call('del', 'queue:mail');
      await redis.call('rpush', 'queue:mail', 'e', 'f', 'g');
    });
  });

  for (const runner of ['primary', 'gateway']) {
    describe(`whose commands the ${runner} runs`, () => {
      const jobs = Array.from({ length: 9 }, (_, index) => `job${index}`);
      const runOnPrimary = async (runRedisCommands: boolean): Promise<void> => {
        configure({ runRedisCommands, queueKeys: ['due', `runs:${runRedisCommands}`] });
        primary.signal('SIGHUP');
        await redis.call('rpush', `runs:${runRedisCommands}`, 'job');
        await untilStuck(`runs:${runRedisCommands}`);
      };
      before(() => runOnPrimary(runner === 'primary'));

      it('stay stuck while senders trim them or cancel jobs', async () => {
        await redis.call('rpush', 'queue:capped', ...jobs);
        await redis.call('zadd', 'due', ...jobs.flatMap((job) => ['1', job]));
        const capped = [
          ['lpush', 'queue:capped', 'new'],
          ['ltrim', 'queue:capped', '0', '5'],
        ];
        const cancel = "redis.call('lrem', KEYS[1], 0, ARGV[1]) return 1";
        for (const commands of [
          [['ltrim', 'queue:capped', '0', '7']],
          capped,
          [['multi'], ...capped, ['exec']],
          [['lrem', 'queue:capped', '1', 'job0']],
          [['eval', cancel, '1', 'queue:capped', 'job1']],
        ]) {
          await expectNoRestartBy('queue:capped', () => redis.pipeline(commands));
        }
        await expectNoRestartBy('due', () => redis.call('zrem', 'due', 'job0'));
        await expectNoRestartBy('due', () => redis.call('zremrangebyrank', 'due', '0', '0'));
      });

      it("recover by a pop, a move, or a declared worker's removal", async () => {
        using worker = new Wire(gateway.port);
        await worker.call('auth', 'worker', 'any');
        await redis.call('rpush', 'queue:mail', ...jobs);
        await redis.call('zadd', 'due', ...jobs.flatMap((job) => ['1', job]));
        const popDue = "redis.call('zrem', KEYS[1], ARGV[1]) return ARGV[1]";
        await expectRestartBy('queue:mail', () => redis.call('rpop', 'queue:mail'));
        await expectRestartBy('queue:mail', () => redis.call('rpoplpush', 'queue:mail', 'running'));
        await expectRestartBy('queue:mail', () => worker.call('ltrim', 'queue:mail', '1', '-1'));
        await expectRestartBy('due', () => redis.call('eval', popDue, '1', 'due', 'job0'));
        // The gateway sends the commands that wait behind the first one in one request.
        await expectRestartBy('due', async () => {
          using one = new Wire(gateway.port);
          using other = new Wire(gateway.port);
          await Promise.all([one.call('ping'), other.call('ping')]);
          await Promise.all([
            one.call('zadd', 'due', '2', 'job1'),
            other.call('zadd', 'due', '2', 'job2'),
            redis.call('zadd', 'due', '2', 'job3'),
            worker.call('zrem', 'due', 'job4'),
          ]);
        });
      });

      after(() => runOnPrimary(true));
    });
  }

  it("include BullMQ's under any prefix, but no other list named wait", async () => {
    await redis.call('rpush', 'flight:7:wait', 'passenger');
    await redis.call('hset', '{shop}:mail:meta', 'version', 'bullmq');
    await redis.call('rpush', '{shop}:mail:wait', 'job');
    await redis.call('zadd', '{shop}:mail:prioritized', '1', 'job');
    for (const name of ['{shop}:mail:wait', '{shop}:mail:prioritized']) await untilStuck(name);
    expect(await queueOf('flight:7:wait')).to.include({ isQueue: false });
  });

  it('leave out a key that is excluded as the status advises (slow)', async () => {
    const name = 'free slots,eu';
    await redis.call('blpop', name, '0.3');
    await redis.call('rpush', name, 'token');
    await untilStuck(name);
    const advice = /add "(.+)" to the nodes' option queueKeys/.exec(status().stderr);
    expect(advice).not.to.equal(null);
    configure({ queueKeys: [advice![1]] });
    primary.signal('SIGHUP');
    await eventually(async () => (await queueOf(name))?.isQueue === false);
  });

  it('include a queue that a scheduler fills', async () => {
    await redis.call('zadd', 'schedule', '1', 'a', '2', 'b');
    const script = "redis.call('lpush', KEYS[2], redis.call('zpopmin', KEYS[1])[1])";
    await redis.call('eval', script, '2', 'schedule', 'queue:due');
    await untilStuck('queue:due');
    await redis.call('eval', script, '2', 'schedule', 'queue:due');
    expect(isStuck((await queueOf('queue:due'))!)).to.equal(true);
  });

  it('include a dead group beside a live one, although senders trim the stream', async () => {
    const add = () => redis.call('xadd', 'orders', 'maxlen', '2', '*', 'sum', '5');
    const read = (group: string, count: string) =>
      redis.call('xreadgroup', 'group', group, 'one', 'count', count, 'streams', 'orders', '>');
    for (const group of ['mail', 'zählung']) {
      await redis.call('xgroup', 'create', 'orders', group, '$', 'mkstream');
    }
    await add();
    await untilStuck('orders');
    for (let count = 0; count < 3; count += 1) await add();
    await read('mail', '9');
    expect(
      (await queueOf('orders'))!.groups!.map(({ name, stall }) => [name === 'mail', stall!.isStuck]),
    ).to.deep.equal([
      [false, true],
      [true, false],
    ]);
    expect((await primary.request('GET', '/metrics')).body).to.match(
      /group_stalled_seconds\{.*group="z.+"\} [\d.]*[1-9]/,
    );
    await expectRestartBy('orders', () => read('zählung', '1'));
    // The time for which a group had nothing to read does not count.
    await expectRestartBy('orders', () => read('zählung', '1').then(add));
  });

  it("include a list on which a client has blocked, but no user's list, and no delayed or running jobs", async () => {
    await redis.call('blpop', 'custom', 'queues:default:notify', '0.3');
    await redis.call('zadd', 'messages__queue', '1', 'due', '2', 'later');
    await redis.call('zpopmin', 'messages__queue');
    const lists = ['seen:7', 'bull:video:active', 'queues:default:notify'];
    for (const name of [...lists, 'custom']) await redis.call('rpush', name, 'item');
    await untilStuck('custom');
    for (const name of [...lists, 'messages__queue']) {
      expect(await queueOf(name), name)
        .to.include({ isQueue: false })
        .and.not.have.property('stall');
    }
  });

  it('follow a reload of the patterns', async () => {
    for (const name of ['todo', 'queue:log']) await redis.call('rpush', name, 'item');
    await untilStuck('queue:log');
    configure({ queueKeys: ['to*o', '!queue:log'] });
    primary.signal('SIGHUP');
    await untilStuck('todo');
    expect(isStuck((await queueOf('queue:log'))!)).to.equal(false);
  });

  it('fail status --check only with --queues, and show beside cache tags (slow)', async () => {
    for (let tag = 0; tag < 25; tag += 1) await redis.call('zadd', `tag:${tag}:entries`, '1', 'a', '1', 'b');
    await eventually(() => status('--check', '--queues').status === 0);
    await redis.call('zadd', 'bull:video:prioritized', '1', 'job');
    const { label } = await untilStuck('bull:video:prioritized');
    const checked = status('--check', '--queues');
    expect([checked.status, status('--check').status]).to.deep.equal([1, 0]);
    expect(checked.stderr)
      .to.include('bull:video:prioritized has jobs')
      .and.include(label)
      .and.not.include('tag:');
    expect(status('--queues').stdout).to.include('tag:');
  });

  it('are found by a new primary, under the same label (slow)', async () => {
    await redis.call('zadd', 'bull:video:prioritized', '1', 'job');
    const { label } = await untilStuck('bull:video:prioritized');
    await cluster.inStep();
    expect(await replica.promote()).to.equal(true);
    [primary, replica] = [replica, primary];
    expect(await untilStuck('bull:video:prioritized')).to.include({ label });
  });
});
