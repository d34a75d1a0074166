import { expect } from 'chai';
import { type NodeProcess, TestCluster, eventually } from '../../support/cluster.ts';
import { problem } from '../faulty-link.ts';
import { GatewayRig } from '../gateway-rig.ts';

/** With the suffix, these names are more than a frame takes. */
const NAMES = Array.from({ length: 27_000 }, (_, index) => `entry${index}`);
const SUFFIX = 'x'.repeat(960);
const FLUSH_TAG = `
  local count = 0
  for _, name in ipairs(redis.call('smembers', KEYS[1])) do count = count + redis.call('del', name .. ARGV[1]) end
  redis.call('del', KEYS[1])`;
const DELETE_STEP = /^(?!.*"step":"(stage|commit)").*"del"/;
const TAG_STEP = /^(?!.*"step":"(stage|commit)").*"del":"[^"]*\/tag"/;
/** A script sends its long keys three times: to read, to lock and to delete them. That is slow on a busy machine. */
const SCRIPT_MS_MAX = 180_000;

describe('a script whose deletes exceed a frame', () => {
  let cluster: TestCluster | undefined;
  let node: NodeProcess;
  let rig: GatewayRig;

  before(async () => {
    cluster = await TestCluster.create();
    node = await cluster.start('node');
  });
  after(() => cluster?.dispose());
  beforeEach(async () => {
    rig = await GatewayRig.start(node);
    await rig.wire.call('sadd', 'tag', ...NAMES);
    for (let start = 0; start < NAMES.length; start += 9_000) {
      await rig.wire.call(
        'mset',
        ...NAMES.slice(start, start + 9_000).flatMap((name) => [name + SUFFIX, 'old']),
      );
    }
  });
  afterEach(() => rig[Symbol.asyncDispose]());

  const flush = (ending = 'return count'): Promise<string> =>
    rig.wire.call('eval', `${FLUSH_TAG} ${ending}`, '1', 'tag', SUFFIX);

  it('deletes each key only once, and is logged as not atomic', async () => {
    rig.link.holds = TAG_STEP;
    const reply = flush();
    await rig.link.untilHolding(SCRIPT_MS_MAX);
    await node.set(`${rig.prefix}0/entry5${SUFFIX}`, 'saved meanwhile');
    await rig.link.deliver();
    expect([await reply, await rig.wire.call('dbsize')]).to.deep.equal([`:${NAMES.length}`, ':1']);
    expect(rig.local.log.join()).to.include('is not atomic, because');
  });

  it('goes on after its client has disconnected', async () => {
    rig.link.holds = DELETE_STEP;
    flush().catch(() => {});
    await rig.link.untilHolding(SCRIPT_MS_MAX);
    await rig.giveUp(rig.wire);
    await rig.link.deliver();
    const wire = rig.connect();
    await eventually(async () => (await wire.call('exists', 'tag')) === ':0', SCRIPT_MS_MAX);
    expect(await wire.call('dbsize')).to.equal(':0');
  });

  it('gets a new timeout with each part', async () => {
    rig.link.holds = DELETE_STEP;
    const reply = flush();
    for (let count = 0; count < 3; count += 1) {
      await rig.link.untilHolding(SCRIPT_MS_MAX);
      rig.clock.advanceSync(20_000);
      await rig.link.deliver(count < 2 ? DELETE_STEP : undefined);
    }
    expect(await rig.clock.stepUntil(reply, 1)).to.equal(`:${NAMES.length}`);
  });

  it('keeps the tag if it breaks off, and says that it has to run again', async () => {
    rig.link.answers = (request) =>
      DELETE_STEP.test(request) && request.includes('/entry77') ? problem(507, 'disk-full') : undefined;
    expect(await flush()).to.match(/^-ERR outcome-unknown: the deletion broke off/);
    expect(await rig.wire.call('scard', 'tag')).to.equal(`:${NAMES.length}`);
  });

  it('deletes nothing before it has stored its values, if it also sets a key', async () => {
    rig.link.answers = (request) => (TAG_STEP.test(request) ? problem(507, 'disk-full') : undefined);
    expect(await flush("redis.call('set', 'done', 1)")).to.match(/^-ERR disk-full/);
    expect(await rig.wire.call('dbsize')).to.equal(`:${NAMES.length + 1}`);
  });

  it('spares a key that has changed before its step, if it also sets a key', async () => {
    rig.link.holds = TAG_STEP;
    const reply = flush("redis.call('set', 'done', 1)");
    await rig.link.untilHolding(SCRIPT_MS_MAX);
    await node.set(`${rig.prefix}0/entry5${SUFFIX}`, 'new');
    await Promise.all([rig.link.deliver(), reply]);
    expect([await rig.wire.call('dbsize'), await rig.stored(`entry5${SUFFIX}`)]).to.deep.equal([':2', 'new']);
  });
});

describe('a read of more keys than a batch takes', () => {
  it('works as a lone command, and in a transaction', async () => {
    await using resources = new AsyncDisposableStack();
    const cluster = resources.adopt(await TestCluster.create(), (created) => created.dispose());
    const { wire } = resources.use(await GatewayRig.start(await cluster.start('node')));
    await wire.pipeline([NAMES[0]!, NAMES.at(-1)!].map((name) => ['sadd', name, 'same', name]));
    expect(await wire.call('sunion', ...NAMES)).to.match(/^\*3 /);
    const replies = await wire.pipeline([['multi'], ['sunion', ...NAMES], ['exec']]);
    expect(replies[2]!.match(/same|entry\d+/g)).to.have.members(['same', NAMES[0], NAMES.at(-1)]);
  });
});
