import { expect } from 'chai';
import { type NodeProcess, TestCluster } from '../../support/cluster.ts';
import { problem } from '../faulty-link.ts';
import { GatewayRig } from '../gateway-rig.ts';
import { describeOnBothPaths } from '../write-paths.ts';

/** This is more than a batch takes. */
const NAMES = Array.from({ length: 17_000 }, (_, index) => `entry${index}`);
const FLUSH_TAG = `
  local count = 0
  for _, name in ipairs(redis.call('smembers', KEYS[1])) do count = count + redis.call('del', name) end
  redis.call('del', KEYS[1])`;
const GUARDED_BATCH = /"del":"[^"]*\/tag"/;

describeOnBothPaths('a script that deletes more keys than a batch takes', (path) => {
  let cluster: TestCluster;
  let node: NodeProcess;
  let rig: GatewayRig;

  before(async () => {
    cluster = await TestCluster.create();
    node = await cluster.start('node');
  });
  after(() => cluster.dispose());
  beforeEach(async () => {
    rig = await GatewayRig.start(node, { path });
    await rig.wire.call('sadd', 'tag', ...NAMES);
    for (const part of [NAMES.slice(0, 9_000), NAMES.slice(9_000)]) {
      await rig.wire.call('mset', ...part.flatMap((name) => [name, 'old']));
    }
  });
  afterEach(() => rig[Symbol.asyncDispose]());

  const flush = (ending = 'return count'): Promise<string> =>
    rig.wire.call('eval', `${FLUSH_TAG} ${ending}`, '1', 'tag');

  it('deletes them all, also one that is saved again just before its tag goes', async () => {
    rig.link.holds = GUARDED_BATCH;
    const reply = flush();
    await rig.link.untilHolding();
    await node.set(`${rig.prefix}0/entry5`, 'saved meanwhile');
    await rig.link.deliver();
    expect([await reply, await rig.wire.call('dbsize')]).to.deep.equal([`:${NAMES.length}`, ':0']);
  });

  it('gets a new timeout with each part', async () => {
    rig.link.holds = /"del"/;
    const reply = flush();
    for (let count = 0; count < 3; count += 1) {
      await rig.link.untilHolding();
      rig.clock.advanceSync(20_000);
      await rig.link.deliver(count < 2 ? /"del"/ : undefined);
    }
    expect(await rig.clock.stepUntil(reply, 1)).to.equal(`:${NAMES.length}`);
  });

  it('keeps the tag if it breaks off, and says that it has to run again', async () => {
    rig.link.answers = (request) =>
      /"del":"[^"]*entry77"/.test(request) ? problem(507, 'disk-full') : undefined;
    expect(await flush()).to.match(/^-ERR outcome-unknown: the deletion broke off/);
    expect(await rig.wire.call('scard', 'tag')).to.equal(`:${NAMES.length}`);
  });

  it('deletes nothing before its guarded batch if it also sets a key', async () => {
    rig.link.answers = (request) => (GUARDED_BATCH.test(request) ? problem(507, 'disk-full') : undefined);
    expect(await flush("redis.call('set', 'done', 1)")).to.match(/^-ERR disk-full/);
    expect(await rig.wire.call('dbsize')).to.equal(`:${NAMES.length + 1}`);
  });
});

describe('a read of more keys than a batch takes', () => {
  it('works as a lone command, and is refused in a transaction', async () => {
    await using resources = new AsyncDisposableStack();
    const cluster = resources.adopt(await TestCluster.create(), (created) => created.dispose());
    const { wire } = resources.use(await GatewayRig.start(await cluster.start('node')));
    await wire.pipeline([NAMES[0]!, NAMES.at(-1)!].map((name) => ['sadd', name, 'same', name]));
    expect(await wire.call('sunion', ...NAMES)).to.match(/^\*3 /);
    const replies = await wire.pipeline([['multi'], ['sunion', ...NAMES], ['exec']]);
    expect(replies[2]).to.include('expected at most 16384');
  });
});
