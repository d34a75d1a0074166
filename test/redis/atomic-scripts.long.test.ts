/** The rules of lib/redis/primary/staging/README.md. A tiny batch limit makes a script of ten keys a large one. */
import { setTimeout as sleep } from 'node:timers/promises';
import { expect } from 'chai';
import { type NodeProcess, TestCluster, eventually } from '../support/cluster.ts';
import { GatewayRig } from './gateway-rig.ts';

const COUNTERS = Array.from({ length: 10 }, (_, index) => `counter${index}`);
const COLLECT = `
  local sum = 0
  for _, key in ipairs(ARGV) do
    sum = sum + (redis.call('get', key) or 0)
    redis.call('del', key)
  end
  return redis.call('incrby', KEYS[1], sum)`;
const COLLECT_CALL = ['eval', COLLECT, '1', 'total', ...COUNTERS, 'absent'];
const STAGE = /"step":"stage"/;
const SECOND_ATTEMPT = /"step":"stage","attempt":2/;
const COMMIT = /"step":"commit"/;

describe('a script with more keys than a batch takes', () => {
  let cluster: TestCluster;
  let node: NodeProcess;
  let rig: GatewayRig;

  before(async () => {
    cluster = await TestCluster.create();
    node = await cluster.start('node');
  });
  after(() => cluster.dispose());
  beforeEach(async () => {
    rig = await GatewayRig.start(node, { scriptBatchKeys: 0 });
    await rig.wire.call('mset', ...COUNTERS.flatMap((key) => [key, '1']));
  });
  afterEach(() => rig[Symbol.asyncDispose]());

  const setOnNode = (key: string, value: string): Promise<unknown> =>
    node.set(`${rig.prefix}0/${key}`, value);

  /** Starts the script, and resolves when the link holds a request that matches. */
  async function collectUntil(request: RegExp, wire = rig.wire): Promise<{ reply: Promise<string> }> {
    rig.link.holds = request;
    const reply = wire.call(...COLLECT_CALL);
    await rig.link.untilHolding();
    return { reply };
  }

  async function finish(reply: Promise<string>): Promise<string> {
    await rig.link.deliver();
    return rig.clock.stepUntil(reply, 1);
  }

  it('writes nothing before its commit, and everything with it', async () => {
    const { reply } = await collectUntil(COMMIT);
    expect(await rig.connect().call('exists', 'total', ...COUNTERS)).to.equal(':10');
    expect([await finish(reply), await rig.wire.call('keys', '*')]).to.deep.equal([':10', '*1 $5 total']);
  });

  for (const [key, sum] of [
    ['counter7', ':14'],
    ['absent', ':15'],
  ] as const) {
    it(`runs again if the key "${key}" is written between its read and its lock`, async () => {
      const { reply } = await collectUntil(STAGE);
      await setOnNode(key, '5');
      expect([await finish(reply), await rig.stored(key)]).to.deep.equal([sum, undefined]);
    });
  }

  it('makes a write of a locked key wait for its commit, and lets other writes pass', async () => {
    const { reply } = await collectUntil(COMMIT);
    const writing = setOnNode('counter7', '5');
    await setOnNode('unrelated', 'x');
    expect(await rig.stored('counter7')).to.equal('1');
    expect(await finish(reply)).to.equal(':10');
    await writing;
    expect(await rig.stored('counter7')).to.equal('5');
  });

  it('keeps its locks while it runs again, and does not wait for a write of its own gateway', async () => {
    const { reply } = await collectUntil(STAGE);
    await setOnNode('counter7', '5');
    await rig.link.deliver(/^POST \/mget|^GET \/get/);
    await rig.clock.stepUntil(rig.link.untilHolding(), 1);
    const incrementing = rig.connect().call('incr', 'counter7');
    await eventually(async () => rig.countRequests(/"incr"/) > 0);
    expect([await finish(reply), await incrementing]).to.deep.equal([':14', ':1']);
  });

  it('resolves an abandoned write in another database before it locks the key', async () => {
    const abandoned = await rig.sendAndHold('select 1\r\nset total late\r\n');
    await rig.giveUp(abandoned);
    rig.link.holds = undefined;
    const script = `
      for _, key in ipairs(ARGV) do redis.call('del', key) end
      redis.call('select', 1)
      return redis.call('set', 'total', 'script')`;
    const reply = rig.wire.call('eval', script, '0', ...COUNTERS);
    expect(await rig.clock.stepUntil(reply, 1)).to.equal('+OK');
    await rig.link.deliver();
    expect(await node.get(`${rig.prefix}1/total`)).to.equal('script');
  });

  it('takes the expiry of a locked key for no conflict', async () => {
    await rig.wire.call(...COLLECT_CALL);
    await rig.wire.call('set', 'counter1', '1', 'px', '2000');
    const { reply } = await collectUntil(STAGE);
    await setOnNode('counter7', '5');
    await rig.link.deliver(SECOND_ATTEMPT);
    await rig.clock.stepUntil(rig.link.untilHolding(), 1);
    while ((await rig.stored('counter1')) !== undefined) {
      // This lets the gateway renew its locks.
      rig.clock.advanceSync(500);
      await sleep(250);
    }
    await finish(reply);
    expect(rig.countRequests(/"attempt":3/)).to.equal(0);
  });

  it('leaves no trace if its client disconnects before the commit', async () => {
    const wire = rig.connect();
    const { reply } = await collectUntil(/"step":"stage".*"del"/, wire);
    reply.catch(() => {});
    await rig.giveUp(wire);
    await rig.link.deliver();
    await eventually(async () => rig.countRequests(/"step":"abort"/) > 0);
    expect([await rig.wire.call('dbsize'), rig.countRequests(COMMIT)]).to.deep.equal([':10', 0]);
  });

  it('loses its locks if its gateway falls silent, and then has to run again', async () => {
    const { reply } = await collectUntil(COMMIT);
    await setOnNode('counter7', '5');
    expect([await finish(reply), await rig.stored('counter7')]).to.deep.equal([':14', undefined]);
  });

  it('is applied once if the response to its commit is lost', async () => {
    const { reply } = await collectUntil(COMMIT);
    const writing = setOnNode('counter7', '5');
    rig.link.losesAnswer = /"results"/;
    await Promise.all([finish(reply), writing]);
    expect(rig.countRequests(COMMIT)).to.be.above(1);
    expect([await rig.stored('total'), await rig.stored('counter7')]).to.deep.equal(['10', '5']);
  });

  it('waits for an older large script on the same keys', async () => {
    await using other = await GatewayRig.start(node, { scriptBatchKeys: 0, prefix: rig.prefix });
    await other.wire.call('eval', 'return 1', '0');
    const { reply } = await collectUntil(COMMIT);
    const younger = other.wire.call(...COLLECT_CALL.with(3, 'second total'));
    await eventually(async () => other.countRequests(/"step":"stage".*"del"/) > 0);
    expect([await finish(reply), await other.clock.stepUntil(younger, 1)]).to.deep.equal([':10', ':0']);
  });

  it('commits if it has read no key', async () => {
    expect(await rig.wire.call('eval', "return redis.call('set', 'key', 'value')", '0')).to.equal('+OK');
    expect([await rig.stored('key'), rig.countRequests(COMMIT)]).to.deep.equal(['value', 1]);
  });

  it('reads keys of one moment, even if it writes nothing', async () => {
    rig.link.holds = STAGE;
    const reply = rig.wire.call(
      'eval',
      "return redis.call('get', 'counter1') + redis.call('get', 'counter2')",
      '0',
    );
    await rig.link.untilHolding();
    await setOnNode('counter2', '5');
    expect(await finish(reply)).to.equal(':6');
  });
});
