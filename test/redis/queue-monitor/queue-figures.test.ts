import { writeFileSync } from 'node:fs';
import { execFile } from 'node:child_process';
import { promisify } from 'node:util';
import { expect } from 'chai';
import { type Queue, type QueuesDocument, isStuck } from '../../../lib/protocol/queues-document.ts';
import { type NodeProcess, TestCluster, eventually } from '../../support/cluster.ts';
import { LAUNCHER } from '../../support/program.ts';
import { type GatewayProcess, spawnGateway } from '../gateway-process.ts';
import { Wire } from '../wire.ts';

const SCOPES = ['admin', 'replication', 'monitor'] as const;
const secretOf = (scope: string): string => scope.padEnd(32, '0');

describe('the figures of job queues', () => {
  let cluster: TestCluster;
  let primary: NodeProcess;
  let replica: NodeProcess;
  let gateway: GatewayProcess;
  let sender: Wire;
  let worker: Wire;

  before(async () => {
    cluster = await TestCluster.create();
    const { directory } = cluster;
    writeFileSync(`${directory}/tokens`, SCOPES.map((scope) => `${scope} ${secretOf(scope)}\n`).join(''));
    for (const scope of SCOPES) writeFileSync(`${directory}/${scope}`, secretOf(scope));
    [primary, replica] = await cluster.startPair({
      'token-file': `${directory}/tokens`,
      'queue-keys': 'stuck,late',
      'queue-stuck-ms': '5s',
    });
    primary.accessToken = replica.accessToken = secretOf('admin');
    gateway = await spawnGateway([primary, replica], '--no-password', '--token-file', `${directory}/admin`);
    [sender, worker] = [new Wire(gateway.port), new Wire(gateway.port)];
    await sender.call('rpush', 'stuck', 'a', 'b', 'c');
    await eventually(async () => (await queueOf('stuck')) !== undefined);
  });
  after(async () => {
    for (const wire of [sender, worker]) wire[Symbol.dispose]();
    await gateway[Symbol.asyncDispose]();
    await cluster.dispose();
  });

  async function queueOf(name: string, node = primary): Promise<Queue | undefined> {
    const { queues } = JSON.parse((await node.request('GET', '/queues?sites=true')).body) as QueuesDocument;
    return queues.find(({ key }) => key === `redis/0/${name}`);
  }
  async function metricsFor(scope: string): Promise<string> {
    const headers = { authorization: `Bearer ${secretOf(scope)}` };
    return (await fetch(`${primary.url}/metrics`, { headers })).text();
  }
  function status(scope: string, ...flags: readonly string[]): Promise<{ stdout: string; stderr: string }> {
    const access = ['--token-file', `${cluster.directory}/${scope}`];
    return promisify(execFile)(LAUNCHER, ['status', replica.url, ...access, ...flags]);
  }

  it('count the jobs that pass straight to a waiting worker, and the workers that wait', async () => {
    const taking = worker.call('brpop', 'healthy', '0');
    await eventually(async () => (await queueOf('healthy'))?.traffic!.waitingCount === 1);
    await sender.call('lpush', 'healthy', 'job');
    await taking;
    const queue = (await queueOf('healthy'))!;
    expect(queue).to.include({ type: 'list', length: 0 });
    expect(queue.traffic).to.deep.equal({
      total: { entered: 1, left: 1, popped: 1 },
      lastMinute: { entered: 1, left: 1 },
      unservedMs: 0,
      waitingCount: 0,
      isFilledByWorkers: false,
    });
  });

  it('count more workers than a gateway registers on the primary', async () => {
    using workers = new DisposableStack();
    for (let count = 0; count < 40; count += 1) {
      workers.use(new Wire(gateway.port)).socket.write('BRPOP crowded 0\r\n');
    }
    await eventually(async () => (await queueOf('crowded'))?.traffic!.waitingCount === 40);
  });

  it('call a list stuck, but neither a schedule, a set of finished jobs nor a log of events (slow)', async () => {
    await sender.call('zadd', 'schedule', '1', 'tomorrow');
    await sender.call('xadd', 'events', '*', 'event', 'added');
    await sender.call('rpush', 'active', 'job');
    const finish = "redis.call('zadd', KEYS[2], 1, redis.call('rpop', KEYS[1]))";
    await worker.call('eval', finish, '2', 'active', 'finished');
    await sender.call('rpush', 'late', 'job');
    expect(isStuck((await queueOf('late'))!), 'a job that has just come').to.equal(false);
    await eventually(async () => isStuck((await queueOf('late'))!));
    const names = ['stuck', 'schedule', 'finished', 'events'];
    const queues = await Promise.all(names.map(async (name) => (await queueOf(name))!));
    expect(queues.map(({ length }) => length)).to.deep.equal([3, 1, 1, 1]);
    expect(queues.map(isStuck)).to.deep.equal([true, false, false, false]);
    expect(queues.map(({ traffic }) => traffic!.isFilledByWorkers)).to.deep.equal([
      false,
      false,
      true,
      false,
    ]);
  });

  it('count a pop that the gateway has run itself, at the next push', async () => {
    // The primary declines a reply of this size.
    await sender.call('rpush', 'large', 'x'.repeat(200_000), 'second');
    await sender.call('rpush', 'large', 'third');
    await worker.call('lpop', 'large');
    await sender.call('rpush', 'large', 'fourth');
    await sender.call('rpush', 'large', 'fifth');
    expect((await queueOf('large'))!.traffic!.total).to.include({ left: 1, popped: 0 });
  });

  for (const [name, jobCount] of Object.entries({ short: 4, paged: 40 })) {
    it(`count the deliveries from a ${name} stream that the gateway has run itself, at the next push`, async () => {
      const add = (job: string) => sender.call('xadd', name, '*', 'job', job);
      const read = (count: string) =>
        worker.call('xreadgroup', 'group', 'all', 'one', 'count', count, 'streams', name, '>');
      const leftCount = async () => (await queueOf(name))!.traffic!.total.left;
      await sender.call('xgroup', 'create', name, 'all', '$', 'mkstream');
      for (let index = 0; index < jobCount; index += 1) await add('x'.repeat(index < 2 ? 200_000 : 500));

      // A new group does not know yet how many entries it has read.
      await read('1');
      await add('next');
      expect(await leftCount()).to.equal(1);
      await read('2');
      await add('next');
      expect(await leftCount()).to.equal(3);
      // The primary runs this small read, which must count only once.
      await read('1');
      await add('next');
      expect(await leftCount()).to.equal(4);
      await sender.call('del', name);
    });
  }

  it('count the jobs of a deleted queue as having left, at the next push', async () => {
    await sender.call('zadd', 'emptied', '1', 'a', '2', 'b');
    await sender.call('del', 'emptied');
    await sender.call('zadd', 'emptied', '3', 'c');
    expect((await queueOf('emptied'))!.traffic!.lastMinute).to.deep.equal({ entered: 3, left: 2 });
  });

  it('leave out a key with a TTL', async () => {
    await sender.pipeline([['multi'], ['zadd', 'limit', '1', 'hit'], ['expire', 'limit', '60'], ['exec']]);
    await sender.call('zrem', 'limit', 'hit');
    expect(await queueOf('limit')).to.equal(undefined);
  });

  it("show a group's lag and pending entries, also on a replica", async () => {
    await sender.call('xgroup', 'create', 'mail', 'senders', '$', 'mkstream');
    for (const to of ['ann', 'bob', 'cy']) await sender.call('xadd', 'mail', '*', 'to', to);
    await worker.call('xreadgroup', 'group', 'senders', 'one', 'count', '1', 'streams', 'mail', '>');
    const groups = [{ name: 'senders', label: '#3414866791', lag: 2, pendingCount: 1 }];
    expect((await queueOf('mail'))!.traffic!.lastMinute).to.deep.equal({ entered: 3, left: 1 });
    await cluster.inStep();
    await eventually(async () => (await queueOf('mail', replica)) !== undefined);
    expect(await queueOf('mail', replica)).to.deep.equal({
      key: 'redis/0/mail',
      type: 'stream',
      length: 3,
      isQueue: true,
      label: (await queueOf('mail'))!.label,
      groups,
    });
    expect(await metricsFor('admin')).to.include(
      'shiplog_job_queue_group_lag{queue="redis/0/mail",group="senders"} 2',
    );
  });

  it('reach shiplog status, whose piped output keeps one row for each node (slow)', async () => {
    await eventually(async () => isStuck((await queueOf('stuck'))!));
    const { stdout, stderr } = await status('admin');
    expect(stdout.trimEnd().split('\n')).to.have.length(3);
    expect(stderr).to.include('redis/0/stuck\t3\t3\t0\t0\t-').and.include('the queue redis/0/stuck has jobs');
    expect((await status('admin', '--queues')).stdout).to.match(/^queue\tlength.*\nredis\/0\/stuck\t3/);
    expect((await status('monitor')).stderr).not.to.include('redis/');
  });

  it('raise no count of refusals, neither by the gateway nor by the status of a monitor', async () => {
    const refusals = async (): Promise<string[] | null> =>
      (await metricsFor('admin')).match(/^shiplog_token_refusals_total\S* [1-9].*/gm);
    await status('monitor');
    expect(await refusals()).to.equal(null);
    await status('monitor', '--queues').catch(() => {});
    expect(await refusals()).to.have.length(1);
  });

  it('raise no count of refusals on a replica that a gateway asks first (slow)', async () => {
    await using second = await spawnGateway(
      [replica, primary],
      '--no-password',
      '--token-file',
      `${cluster.directory}/admin`,
    );
    using wire = new Wire(second.port);
    await eventually(async () => {
      await wire.call('get', 'hot');
      // Only the primary gives this reason, so the near cache has found it.
      return (await wire.call('info')).includes('no automatic failover');
    });
    await wire.call('blpop', 'empty', '0.3');
    expect((await replica.request('GET', '/metrics')).body).not.to.match(
      /^shiplog_token_refusals_total\S* [1-9]/m,
    );
  });

  it('reach the metrics, which name no key to a monitor unless an option allows it', async () => {
    expect(await metricsFor('admin')).to.include(
      'shiplog_job_queue_length{queue="redis/0/stuck",type="list"} 3',
    );
    expect(await metricsFor('monitor'))
      .to.match(/shiplog_job_queue_length\{queue="#\d+",type="list"\} 3/)
      .and.not.match(/redis\/0|senders/);
    await primary.kill();
    await primary.restart({ 'show-queue-names': true });
    await eventually(async () =>
      (await metricsFor('monitor')).includes('{queue="redis/0/stuck",type="list"} 3'),
    );
  });
});
