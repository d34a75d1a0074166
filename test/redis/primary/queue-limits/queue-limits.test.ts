/** Job queues under bounds and quotas. lib/redis/primary/queue-limits/README.md lists the rules. */
import { writeFile } from 'node:fs/promises';
import { expect } from 'chai';
import { KIB } from '../../../../lib/base/limits.ts';
import { type NodeProcess, TestCluster, eventually } from '../../../support/cluster.ts';
import { GatewayRig } from '../../gateway-rig.ts';
import type { Wire } from '../../wire.ts';
import { type WritePath, describeOnBothPaths } from '../../write-paths.ts';

const QUOTA_BYTES = 1_024 * KIB;
const BALLAST_BYTES_MAX = 2_048 * KIB;
const TENANTS = ['primary', 'optimistic'].flatMap((path) => [
  `${path}-nearly`,
  `${path}-full`,
  `${path}-bookkeeping`,
  `${path}-beats`,
  `${path}-stores`,
  `${path}-groups`,
  `${path}-declared`,
  `${path}-credit`,
]);
const tokenOf = (name: string): string => name.padEnd(32, '0');
const PUSH_REFUSED = /^-ERR quota-exceeded: .* pushes to lists fail from nine tenths/;

/** Like Laravel's pop, this adds more data than it frees. */
const RESERVE = `local job = redis.call('LPOP', KEYS[1])
  redis.call('ZADD', KEYS[2], 1, job .. string.rep(' ', 200)) return job`;
const MOVE_DUE = `local job = redis.call('ZPOPMIN', KEYS[1])[1]
  redis.call('RPUSH', KEYS[2], job) return redis.call('RPUSH', KEYS[3], string.rep('n', 200))`;
const LOCK = "return redis.call('SET', KEYS[1], 'holder', 'PX', 60000)";

/** The fields of this job are those that libraries give to a job which has failed. */
const FAILED_JOB = JSON.stringify({ jid: 'a', retries: 1, retry_count: 1, delivery_tag: 'tag' }, null, 1);

describe('job queues', () => {
  let cluster: TestCluster;
  let node: NodeProcess;

  before(async () => {
    cluster = await TestCluster.create();
    const tokens = TENANTS.map(
      (name) => `client-write name=${name} prefix=${name}/ quota=1MiB ${tokenOf(name)}`,
    );
    await writeFile(`${cluster.directory}/tokens`, `admin ${tokenOf('admin')}\n${tokens.join('\n')}\n`);
    node = await cluster.start('node', {
      'token-file': `${cluster.directory}/tokens`,
      evict: 'cache/=1GiB,all',
    });
    node.accessToken = tokenOf('admin');
  });
  after(() => cluster.dispose());

  const start = (path: WritePath, prefix: string, name = 'admin'): Promise<GatewayRig> =>
    GatewayRig.start(node, { path, prefix, access: { token: tokenOf(name) } });

  async function fillQuota(name: string, share: number): Promise<void> {
    const bytes = Math.ceil(share * QUOTA_BYTES);
    for (let offset = 0; offset < bytes; offset += BALLAST_BYTES_MAX) {
      await node.set(`${name}/ballast${offset}`, 'b'.repeat(Math.min(bytes - offset, BALLAST_BYTES_MAX)));
    }
    await eventually(
      async () => (await node.status()).quotas.find((each) => each.name === name)!.usedBytes > bytes,
    );
  }

  describeOnBothPaths('under a bound with ,all', (path) => {
    it('are not created, and the error names the remedy', async () => {
      await using rig = await start(path, `cache/${path}/`);
      const commands = [
        ['rpush', 'small', 'job'],
        ['rpush', 'large', ...Array.from({ length: 200 }, () => 'j'.repeat(1_000))],
        ['xadd', 'events', '*', 'a', 'b'],
        ['eval', "redis.call('SET', 'beside', 1) redis.call('LPUSH', 'scripted', 1)", '0'],
      ];
      for (const command of commands) {
        expect(await rig.wire.call(...command)).to.match(
          /evictable-queue: .* another Redis database, or remove ",all"/,
        );
      }
      expect([await rig.wire.call('sadd', 'tags', 'a'), await rig.wire.call('dbsize')]).to.deep.equal([
        ':1',
        ':1',
      ]);
    });

    it('can be drained if they are older than the bound', async () => {
      await using outside = await start(path, `outside/${path}/`);
      await using rig = await start(path, `cache/${path}-old/`);
      await outside.wire.call('rpush', 'wait', 'a');
      await node.set(`${rig.prefix}0/wait`, (await outside.stored('wait'))!);
      expect(await rig.wire.call('rpush', 'wait', 'b')).to.equal(':2');
      expect(await rig.wire.call('lmove', 'wait', 'active', 'left', 'left')).to.equal('$1 a');
      expect(await rig.wire.call('lpop', 'wait')).to.equal('$1 b');
      expect(await rig.wire.call('rpush', 'wait', 'c')).to.include('evictable-queue');
    });
  });

  describeOnBothPaths('in a consumer group', (path) => {
    it('count towards the quota with their pending entries, and can be worked off when it is full', async () => {
      const name = `${path}-groups`;
      await using rig = await start(path, `${name}/`, name);
      const call = (line: string): Promise<string> => rig.wire.call(...line.split(' '));
      await rig.wire.pipeline(
        Array.from({ length: 200 }, (_, index) => ['xadd', 's', `${index + 1}`, 'f', 'v']),
      );
      await call('xgroup create s g 0');
      await call(`xreadgroup group g ${'c'.repeat(500)} count 199 streams s >`);
      await eventually(
        async () => (await node.status()).quotas.find((each) => each.name === name)!.usedBytes > 199 * 500,
      );
      await fillQuota(name, 1);
      await eventually(async () => (await call('xadd s * f v')).includes('quota-exceeded'));
      expect(await call('xreadgroup group g ann streams s >')).to.include('200-0');
      expect(await call('xclaim s g ann 0 1 justid')).to.equal('*1 $3 1-0');
      expect([await call('xack s g 1 200'), await call('xdel s 1 200')]).to.deep.equal([':2', ':2']);
    });
  });

  it('are not imported under a bound with ,all', async () => {
    await using outside = await start('primary', 'exported/');
    await outside.wire.call('rpush', 'wait', 'a');
    const body = `${JSON.stringify({ key: 'cache/imported', value: await outside.stored('wait') })}\n`;
    const answer = await node.request('POST', '/import', {
      headers: { 'content-type': 'application/x-ndjson' },
      body,
    });
    expect([answer.body.includes('evictable-queue'), await node.get('cache/imported')]).to.deep.equal([
      true,
      undefined,
    ]);
  });

  describeOnBothPaths('at nine tenths of a quota', (path) => {
    const name = `${path}-nearly`;
    let rig: GatewayRig;
    /** This worker has taken its jobs while the quota had room. */
    let early: Wire;

    before(async () => {
      rig = await start(path, `${name}/`, name);
      await rig.wire.call(
        'rpush',
        'wait',
        ...Array.from({ length: 200 }, (_, index) => String(index).padEnd(300)),
      );
      await rig.wire.call('zadd', 'schedule', '1', 'due', '2', 'later');
      await rig.wire.call('rpush', 'mail', 'a', 'b', 'c', 'd');
      early = rig.connect();
      await early.call('lpop', 'mail', '2');
      await fillQuota(name, 0.9);
    });
    after(() => rig[Symbol.asyncDispose]());

    it('take no push, while other writes go on', async () => {
      expect(await rig.wire.call('rpush', 'wait', 'job')).to.match(PUSH_REFUSED);
      expect(await rig.wire.call('lpush', 'new', 'job')).to.match(PUSH_REFUSED);
      expect(await rig.wire.call('hset', 'hash', 'a', 'b')).to.equal(':1');
      expect(await rig.wire.call('xadd', 'events', '1-1', 'a', 'b')).to.equal('$3 1-1');
    });

    it('take no job from a sender, whatever its fields', async () => {
      expect(await rig.connect().call('lpush', 'mail', FAILED_JOB)).to.match(PUSH_REFUSED);
    });

    it('take back the jobs that a worker has popped long ago, as at its stop, but no job for another list', async () => {
      for (let count = 0; count < 8; count += 1) await early.call('ping');
      expect(await early.call('lpush', 'other', 'new')).to.match(PUSH_REFUSED);
      expect(await early.call('lpush', 'mail', 'b', 'a')).to.equal(':4');
    });

    it('take a due job from the connection that has just removed it, and from no other', async () => {
      const scheduler = rig.connect();
      expect(await scheduler.call('zrem', 'schedule', 'due')).to.equal(':1');
      expect(await rig.connect().call('lpush', 'due', 'due')).to.match(PUSH_REFUSED);
      expect(await scheduler.call('lpush', 'due', 'due')).to.equal(':1');
      for (let count = 0; count < 8; count += 1) await scheduler.call('ping');
      expect(await scheduler.call('lpush', 'due', 'new')).to.match(PUSH_REFUSED);
    });

    it('take one retry on another connection for each job of a blocked pop, but not from a busy sender', async () => {
      const [sender, child] = [rig.connect(), rig.connect()];
      expect(await sender.call('lpush', 'retried', 'new')).to.match(PUSH_REFUSED);
      expect(await rig.connect().call('brpop', 'mail', '1')).to.equal('*2 $4 mail $1 d');
      expect(await sender.call('lpush', 'retried', 'new')).to.match(PUSH_REFUSED);
      expect(await child.call('lpush', 'retried', 'd')).to.equal(':1');
      expect(await child.call('lpush', 'retried', 'new')).to.match(PUSH_REFUSED);
    });

    if (path === 'optimistic') return;
    it('shrink while as many pushes as pops share their evaluation batches', async () => {
      const wires = Array.from({ length: 16 }, () => rig.connect());
      const replies = await Promise.all(
        wires.map((wire, index) =>
          index % 2 === 0 ? wire.call('lpop', 'wait') : wire.call('rpush', 'wait', 'job'),
        ),
      );
      expect(replies.filter((reply) => reply.startsWith('$300'))).to.have.length(8);
      expect(replies.filter((reply) => PUSH_REFUSED.test(reply)).length).to.be.above(4);
    });
  });

  describeOnBothPaths('at a full quota', (path) => {
    it('let workers take and move jobs, although that adds data', async () => {
      const name = `${path}-full`;
      await using rig = await start(path, `${name}/`, name);
      const { wire } = rig;
      await wire.call('rpush', 'wait', 'a', 'b');
      await wire.call('zadd', 'delayed', '1', 'c');
      await fillQuota(name, 1.2);
      expect(await wire.call('eval', RESERVE, '2', 'wait', 'reserved')).to.equal('$1 a');
      expect(await wire.call('eval', MOVE_DUE, '3', 'delayed', 'wait', 'notify')).to.equal(':1');
      expect(await wire.call('lmove', 'wait', 'active', 'left', 'left')).to.equal('$1 b');
      expect(await rig.connect().call('rpush', 'wait', 'd')).to.match(PUSH_REFUSED);
      expect(await wire.call('xadd', 'events', '*', 'a', 'b')).to.include('quota-exceeded');
      const addsMore = "redis.call('ZPOPMIN', KEYS[1]) redis.call('RPUSH', KEYS[2], 1, 2, 3)";
      expect(await rig.connect().call('eval', addsMore, '2', 'reserved', 'wait')).to.match(PUSH_REFUSED);
    });

    it('let a worker store a failed job or a note, but let no sender schedule a job', async () => {
      const name = `${path}-stores`;
      await using rig = await start(path, `${name}/`, name);
      const { wire } = rig;
      await wire.call('rpush', 'wait', 'a', 'b');
      await wire.call('lpop', 'wait');
      await fillQuota(name, 1.2);
      // These jobs are large, so that the sorted set gets pages.
      for (let count = 0; count < 20; count += 1) {
        expect(await wire.call('zadd', 'retry', '1', String(count).padEnd(2_000))).to.equal(':1');
      }
      expect(await rig.connect().call('zadd', 'retry', '1', FAILED_JOB)).to.include('quota-exceeded');
      await wire.call('brpop', 'wait', '1');
      const other = rig.connect();
      await other.call('multi');
      await other.call('zadd', 'times', '1', 'tag');
      await other.call('hset', 'tasks', 'tag', 't'.repeat(20 * KIB));
      expect(await other.call('exec')).to.equal('*2 :1 :1');
    });

    it('let workers move a job between sorted sets, and add a little bookkeeping data for each dequeue', async () => {
      const name = `${path}-bookkeeping`;
      await using rig = await start(path, `${name}/`, name);
      const { wire } = rig;
      await wire.call('zadd', 'reserved', '1', 'job');
      await wire.call('rpush', 'wait', 'a');
      await fillQuota(name, 1.2);
      const release = "redis.call('ZREM', KEYS[1], 'job') return redis.call('ZADD', KEYS[2], 1, ARGV[1])";
      expect(await wire.call('eval', release, '2', 'reserved', 'delayed', 'j'.repeat(20 * KIB))).to.equal(
        ':1',
      );
      expect(await wire.call('sadd', 'workers', 'w'.repeat(10 * KIB))).to.equal(':1');
      expect(await wire.call('eval', LOCK, '1', 'lock')).to.equal('+OK');
      expect(await wire.call('mset', 'a', '1', 'b', '2')).to.include('quota-exceeded');
      const note = ['hset', 'unacked', 'other', 'v'.repeat(10 * KIB)];
      expect(await wire.call(...note)).to.include('quota-exceeded');
      expect([await wire.call('lpop', 'wait'), await wire.call(...note)]).to.deep.equal(['$1 a', ':1']);
    });

    it('take any write of a declared worker and none of a sender, until only the part for pops is left', async () => {
      const name = `${path}-declared`;
      await using rig = await start(path, `${name}/`, name);
      const [worker, sender] = [rig.connect(), rig.connect()];
      await worker.call('auth', 'worker', 'any');
      await sender.call('rpush', 'wait', 'a', 'b');
      await fillQuota(name, 34);
      await worker.call('brpop', 'wait', '1');
      for (const command of ['rpush next', 'set result', 'hset results a', 'zadd retry 1', 'xadd log * a']) {
        const write = (wire: Wire, kib: number): Promise<string> =>
          wire.call(...command.split(' '), 'v'.repeat(kib * KIB));
        const [refused, accepted] = await Promise.all([write(sender, 40), write(worker, 20)]);
        expect(refused, command).to.include('quota-exceeded');
        expect(accepted, command).not.to.match(/^-/);
      }
      expect(rig.local.log.join()).to.include('log in as "worker"');
      await fillQuota(name, 50);
      expect(await worker.call('set', 'another', 'result')).to.include('quota-exceeded');
      expect(await worker.call('eval', RESERVE, '2', 'wait', 'reserved')).to.equal('$1 a');
    });

    it('let a connection store about as much as it has removed, also in a stream', async () => {
      const name = `${path}-credit`;
      await using rig = await start(path, `${name}/`, name);
      const call = (line: string): Promise<string> => rig.wire.call(...line.split(' '));
      const job = 'j'.repeat(200);
      await call(`rpush recent a b ${job} c`);
      await call(`zadd times 1 a 2 ${job}1 3 ${job}2`);
      await call('xgroup create stream g 0 mkstream');
      await fillQuota(name, 1.2);
      for (const trim of ['ltrim recent 0 2', 'zremrangebyscore times 1 1', 'lpop recent']) {
        await call(trim);
        expect(await call(`lpush wait ${job}`), trim).to.match(PUSH_REFUSED);
      }
      for (const [removal, store] of [
        [`lrem recent 1 ${job}`, `lpush wait ${job}`],
        ['zremrangebyscore times 2 2', `lpush wait ${job}`],
        ['zpopmin times', `xadd stream * message ${job}`],
      ] as const) {
        await call(removal);
        expect(await call(store), removal).not.to.match(/^-/);
        expect(await call(store), removal).to.include('quota-exceeded');
      }
    });

    it('take a heartbeat, but no new job, when more than half of the excess is in use', async () => {
      const name = `${path}-beats`;
      await using rig = await start(path, `${name}/`, name);
      await fillQuota(name, 34);
      expect(await rig.wire.call('hset', 'worker', 'beat', '1')).to.equal(':1');
      expect(await rig.wire.call('rpush', 'wait', 'a')).to.match(PUSH_REFUSED);
    });
  });
});
