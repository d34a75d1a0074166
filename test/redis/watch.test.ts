/** WATCH on a key that does not exist, and so has no version. */
import { expect } from 'chai';
import { type NodeProcess, TestCluster, eventually } from '../support/cluster.ts';
import { GatewayRig } from './gateway-rig.ts';
import { describeOnBothPaths } from './write-paths.ts';

const ABORTED = '*-1';
const CLAIM = ['set', 'claim', 'mine'];

describeOnBothPaths('WATCH on a missing key', (path) => {
  let cluster: TestCluster;
  let node: NodeProcess;
  let rig: GatewayRig;
  let rival: GatewayRig;

  before(async () => {
    cluster = await TestCluster.create();
    node = await cluster.start('node');
  });
  after(() => cluster.dispose());
  beforeEach(async () => {
    rig = await GatewayRig.start(node, { path });
    rival = await GatewayRig.start(node, { path, prefix: rig.prefix });
  });
  afterEach(() => Promise.all([rig, rival].map((each) => each[Symbol.asyncDispose]())));

  async function exec({ wire }: GatewayRig, ...commands: readonly (readonly string[])[]): Promise<string> {
    await wire.call('multi');
    for (const argv of commands) await wire.call(...argv);
    return wire.call('exec');
  }

  async function batch(...operations: readonly object[]): Promise<Response> {
    return fetch(`${node.url}/batch`, { method: 'POST', body: JSON.stringify({ operations }) });
  }

  async function comeAndGo(key = 'k'): Promise<void> {
    await rival.wire.call('set', key, 'x');
    await rival.wire.call('del', key);
  }

  const CHANGES: Readonly<Record<string, () => Promise<unknown>>> = {
    'by two commands': () => comeAndGo(),
    'over HTTP': () => batch({ set: `${rig.prefix}0/k`, value: 'x' }, { del: `${rig.prefix}0/k` }),
    'in one transaction': () => exec(rival, ['rpush', 'k', 'x'], ['lpop', 'k']),
    'in one script': () => rival.wire.call('eval', "redis.call('set', 'k', 1) redis.call('del', 'k')", '0'),
    'by its TTL': async () => {
      await rival.wire.call('set', 'k', 'x', 'px', '1');
      await eventually(async () => (await rig.stored('k')) === undefined);
    },
  };
  for (const [title, change] of Object.entries(CHANGES)) {
    it(`aborts a write after the key came and went ${title}`, async () => {
      await rig.wire.call('watch', 'k');
      await change();
      expect(await exec(rig, CLAIM)).to.equal(ABORTED);
      expect(await rig.stored('claim')).to.equal(undefined);
    });
  }

  it('aborts a transaction that only reads', async () => {
    await rig.wire.call('watch', 'k');
    await comeAndGo();
    expect(await exec(rig, ['get', 'claim'])).to.equal(ABORTED);
  });

  it('aborts if the key comes and goes while the commit is on its way', async () => {
    await rig.wire.call('watch', 'k');
    rig.link.holds = /^POST \/(batch|redis).*claim/;
    const reply = exec(rig, CLAIM);
    await rig.link.untilHolding();
    await comeAndGo();
    await rig.link.deliver();
    expect(await rig.clock.stepUntil(reply)).to.equal(ABORTED);
    expect(await rig.stored('claim')).to.equal(undefined);
  });

  it('ignores a delete before the WATCH of each key, a vain DEL, and deletes of other keys', async () => {
    await comeAndGo();
    await rig.wire.call('watch', 'k');
    await comeAndGo('later');
    await rig.wire.call('watch', 'later');
    await rival.wire.call('del', 'k');
    await exec(rival, ['del', 'k'], ['lpop', 'later']);
    const others = Array.from({ length: 1_000 }, (_, index) => `${rig.prefix}0/other${index}`);
    expect((await batch(...others.flatMap((key) => [{ set: key, value: '' }, { del: key }]))).ok).to.equal(
      true,
    );
    expect(await exec(rig, CLAIM)).to.equal('*1 +OK');
  });
});
