/** Scripts and transactions of the sizes that a backlog of jobs brings. lib/redis/gateway/README.md has the rules. */
import { hash } from 'node:crypto';
import { expect } from 'chai';
import { type NodeProcess, TestCluster, eventually } from '../support/cluster.ts';
import { GatewayRig } from './gateway-rig.ts';

/** Deletes each job that the list names, with ARGV[1] keys beside it that don't exist, and adds an event. */
const TRIM = `
  local count = 0
  for _, id in ipairs(redis.call('lrange', KEYS[1], 0, -1)) do
    redis.call('get', id)
    count = count + redis.call('del', id)
    for suffix = 1, ARGV[1] do redis.call('del', id .. ':' .. suffix) end
  end
  redis.call('del', KEYS[1])
  redis.call('rpush', KEYS[2], 'trimmed')
  return count`;
const GUARDED_BATCH = /"set":"[^"]*\/events"/;
const RENEWAL = /^POST \/batch {"operations":\[{"check":"[^"]*","ifAbsent":true}\]}/;

describe('a large script', () => {
  let cluster: TestCluster;
  let node: NodeProcess;
  let rig: GatewayRig;

  before(async () => {
    cluster = await TestCluster.create();
    node = await cluster.start('node');
  });
  after(() => cluster.dispose());
  beforeEach(async () => {
    rig = await GatewayRig.start(node);
  });
  afterEach(() => rig[Symbol.asyncDispose]());

  async function addJobs(count: number): Promise<void> {
    for (let start = 0; start < count; start += 1_000) {
      const ids = Array.from({ length: 1_000 }, (_, index) => `job${start + index}`);
      await rig.wire.pipeline([
        ['mset', ...ids.flatMap((id) => [id, 'data'])],
        ['rpush', 'finished', ...ids],
      ]);
    }
    rig.link.requests.length = 0;
  }

  const trim = (absentCount: number): Promise<string> =>
    rig.wire.call('eval', TRIM, '2', 'finished', 'events', String(absentCount));

  it('needs no staged deletes if only the missing keys exceed a batch', async () => {
    await addJobs(1_000);
    expect([await trim(17), await rig.wire.call('keys', '*')]).to.deep.equal([':1000', '*1 $6 events']);
    expect(rig.countRequests(/^POST \/batch.*"del"/)).to.equal(1);
  });

  it('deletes all its keys at once, ahead of a write that arrives meanwhile', async () => {
    await addJobs(17_000);
    rig.link.holds = GUARDED_BATCH;
    const reply = trim(0);
    await rig.link.untilHolding();
    const writing = node.set(`${rig.prefix}0/job16000`, 'new');
    expect(await rig.stored('job16000')).to.equal('data');
    await Promise.all([rig.link.deliver(), writing]);
    expect([await reply, await rig.wire.call('dbsize')]).to.deep.equal([':17000', ':2']);
    expect(await rig.stored('job16000')).to.equal('new');
  });

  it('waits for only a few rows one by one, if it finds the others together', async () => {
    const script = "for i = 1, 90000 do redis.call('exists', i) end return 1";
    expect(await rig.wire.call('eval', script, '0')).to.equal(':1');
    expect(rig.countRequests(/^(GET \/get|POST \/mget)/)).to.be.below(400);
  });

  it('holds the reservation of its keys ahead of its last run, and renews it', async () => {
    await addJobs(1_000);
    rig.link.holds = /^POST \/batch {"operations":\[{"check":"[^"]*finished"/;
    const reply = trim(17);
    await rig.link.untilHolding();
    await rig.link.deliver(/^POST \/mget.*finished/);
    await rig.link.untilHolding();
    rig.clock.advanceSync(600);
    await eventually(async () => rig.countRequests(RENEWAL) === 2);
    await rig.link.deliver();
    // Large work that has taken time pauses between its steps.
    expect(await rig.clock.stepUntil(reply, 1)).to.equal(':1000');
  });

  it('is logged if it takes so long that a library may lose a lock', async () => {
    await addJobs(1_000);
    rig.link.holds = GUARDED_BATCH;
    const reply = trim(17);
    await rig.link.untilHolding();
    rig.clock.advanceSync(21_000);
    await rig.link.deliver();
    expect(await rig.clock.stepUntil(reply, 1)).to.equal(':1000');
    expect(rig.local.log.map((line) => line.replace(/ \d\d s,/, ' NN s,'))).to.deep.equal([
      `the script ${hash('sha1', TRIM)} has taken NN s, in which a lock of its caller may have expired`,
    ]);
  });

  it('moves more members at once than one value may hold', async () => {
    const job = 'x'.repeat(100_000);
    for (let start = 0; start < 340; start += 20) {
      const jobs = Array.from({ length: 20 }, (_, index) => ['1', `${start + index}${job}`]);
      await rig.wire.call('zadd', 'due', ...jobs.flat());
    }
    const script = `
      for _, job in ipairs(redis.call('zrangebyscore', KEYS[1], '-inf', 1)) do redis.call('rpush', KEYS[2], job) end
      return redis.call('del', KEYS[1])`;
    expect(await rig.wire.call('eval', script, '2', 'due', 'waiting')).to.equal(':1');
    expect(await rig.wire.call('llen', 'waiting')).to.equal(':340');
  });

  it('writes more pages than a batch could check', async () => {
    await using small = await GatewayRig.start(node, { leafBytes: 64 });
    const script = "for i = 1, 17000 do redis.call('rpush', KEYS[1], ('x'):rep(20) .. i) end return 1";
    const replies = await small.wire.pipeline([
      ['multi'],
      ...Array.from({ length: 33 }, () => ['eval', 'return 1', '0']),
      ['eval', script, '1', 'list'],
      ['exec'],
    ]);
    expect([replies.at(-1)!.slice(0, 3), await small.wire.call('llen', 'list')]).to.deep.equal([
      '*34',
      ':17000',
    ]);
  });

  it('counts once in a transaction that calls it many times', async () => {
    const script = `return redis.call('incr', KEYS[1]) -- ${'x'.repeat(200_000)}`;
    await rig.wire.call('script', 'load', script);
    const calls = Array.from({ length: 400 }, () => ['evalsha', hash('sha1', script), '1', 'count']);
    expect((await rig.wire.pipeline([['multi'], ...calls, ['exec']])).at(-1)).to.match(/^\*400\r/);
    expect(await rig.stored('count')).to.equal('400');
  });

  it('is logged if it catches the error of a limit', async () => {
    const script = "redis.pcall('setrange', 'k', 2e7, 'x') return 1";
    expect(await rig.wire.call('eval', script, '0')).to.equal(':1');
    expect(rig.local.log).to.deep.equal([
      `the script ${hash('sha1', script)} has met a limit: ERR string exceeds maximum allowed size`,
    ]);
  });

  it('is logged with its SHA-1 and the limit that it has met, once for all its sizes', async () => {
    const script = "for i = 1, ARGV[1] do redis.call('setrange', i, 9e6, 'x') end";
    for (const count of ['3', '4']) expect(await rig.wire.call('eval', script, '0', count)).to.match(/^-ERR/);
    expect(rig.local.log).to.deep.equal([
      `the script ${hash('sha1', script)} has met a limit: ` +
        'ERR nothing was written: the commands write 27000003 bytes, expected at most 25165824',
    ]);
  });
});
