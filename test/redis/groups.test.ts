/** The rules of consumer groups. lib/redis/evaluator/README.md lists them. */
import { expect } from 'chai';
import { createRealEnvironment } from '../../lib/env/real-environment.ts';
import { countMembers } from '../../lib/protocol/collection-mark.ts';
import { type NodeProcess, TestCluster, eventually, pause } from '../support/cluster.ts';
import { GatewayRig } from './gateway-rig.ts';
import type { Wire } from './wire.ts';
import { describeOnBothPaths } from './write-paths.ts';

const FILL = "for id = 1, ARGV[1] do redis.call('xadd', KEYS[1], id .. '-0', 'f', 'v') end";

describeOnBothPaths('a consumer group', (path) => {
  let cluster: TestCluster;
  let node: NodeProcess;
  let rig: GatewayRig;

  before(async () => {
    cluster = await TestCluster.create();
    node = await cluster.start('node');
  });
  after(() => cluster.dispose());
  beforeEach(async () => {
    rig = await GatewayRig.start(node, { path, hasNearCache: false, environment: createRealEnvironment() });
  });
  afterEach(() => rig[Symbol.asyncDispose]());

  const call = (line: string, wire: Wire = rig.wire): Promise<string> => wire.call(...line.split(' '));
  const fieldIn = (reply: string, name: string): string => new RegExp(`${name} (\\S+)`).exec(reply)![1]!;

  /** Returns once the consumer's first non-blocking attempt has created it. */
  async function block(consumer: string, timeoutMs = 0): Promise<{ wire: Wire; reply: Promise<string> }> {
    const wire = rig.connect();
    const reply = call(`xreadgroup group g ${consumer} count 1 block ${timeoutMs} streams s >`, wire);
    reply.catch(() => {});
    await eventually(async () => (await call('xinfo consumers s g')).includes(consumer));
    return { wire, reply };
  }

  it('goes with its stream when that expires', async () => {
    await call('xgroup create s g 0 mkstream');
    await call('pexpire s 1');
    await eventually(async () => (await call('exists s')) === ':0');
    await call('xadd s 1 f v');
    expect(await call('xinfo groups s')).to.equal('*0');
  });

  it('keeps its pending entries in pages, and only a few in its root (slow)', async () => {
    await rig.wire.call('eval', FILL, '1', 's', '3000');
    await call('xgroup create s g 0');
    await call('xreadgroup group g ann count 2500 streams s >');
    const lsnBefore = await node.visibleLsn();
    expect(await call('xack s g 1234')).to.equal(':1');
    expect((await node.visibleLsn()) - lsnBefore, 'the operations of one acknowledgement').to.be.at.most(10);
    const root = (await rig.stored('s'))!;
    expect([root.length < 10_000, countMembers(root)]).to.deep.equal([true, 3_000]);
    expect(await call('xpending s g')).to.equal('*4 :2499 $3 1-0 $6 2500-0 *1 *2 $3 ann $4 2499');
  });

  it('leaves a stream without groups in format 3, also after its last group', async () => {
    await call('xadd s 1 f v');
    const plain = await rig.stored('s');
    await call('xgroup create s g 0');
    await call('xreadgroup group g ann streams s >');
    expect(await rig.stored('s')).not.to.include('lastId');
    await call('xgroup destroy s g');
    expect(await rig.stored('s')).to.equal(plain);
  });

  it('gives each entry to the oldest of its blocked consumers, and to each other group', async () => {
    await call('xgroup create s g 0 mkstream');
    await call('xgroup create s other 0');
    const replies = [(await block('bob')).reply, (await block('ann')).reply];
    await call('xadd s 1 f a');
    await Promise.race(replies);
    await call('xadd s 2 f b');
    const values = (await Promise.all(replies)).map((reply) => reply.slice(-1));
    // Without registered waiters on the primary, the consumers poll, in no order.
    expect(path === 'primary' ? values : values.sort()).to.deep.equal(['a', 'b']);
    expect(await call('xreadgroup group other eve streams s >')).to.match(/a .* b$/);
  });

  it('marks a consumer that finds nothing as seen, once in 3 s (slow)', async () => {
    const polls = [
      'xreadgroup group g polling streams s >',
      'xreadgroup group g blocking block 10 streams s >',
      'xreadgroup group g rereading streams s 0',
      'xautoclaim s g claiming 0 0',
    ];
    const poll = async (): Promise<string | undefined> => {
      for (const line of polls) await call(line);
      return rig.stored('s');
    };
    await call('xgroup create s g 0 mkstream');
    await call('xgroup createconsumer s g absent');
    await poll();
    await pause(3_100);
    expect(await call('xgroup createconsumer s g absent')).to.equal(':0');
    expect(await poll()).to.equal(await poll());
    const idle = (await call('xinfo consumers s g')).matchAll(/name \S+ (\w+) .*? idle :(\d+)/g);
    expect([...idle].map(([, name, ms]) => `${name} ${Number(ms) < 3_000 ? 'seen' : 'idle'}`)).to.deep.equal([
      'absent idle',
      ...['blocking', 'claiming', 'polling', 'rereading'].map((name) => `${name} seen`),
    ]);
  });

  it('writes nothing for a consumer that waits, or finds nothing', async () => {
    await call('xgroup create s g 0 mkstream');
    await call('xgroup createconsumer s g ann');
    const lsnBefore = await node.visibleLsn();
    expect(await call('xreadgroup group g ann block 20 streams s >')).to.equal('*-1');
    expect(await call('xreadgroup group g ann streams s 0')).to.equal('*1 *2 $1 s *0');
    expect(await call('xautoclaim s g ann 0 0')).to.equal('*3 $3 0-0 *0 *0');
    expect(await node.visibleLsn()).to.equal(lsnBefore);
  });

  for (const [command, code] of [
    ['del s', 'NOGROUP'],
    ['xgroup destroy s g', 'NOGROUP'],
    ['set s text', 'WRONGTYPE'],
  ] as const) {
    it(`ends the wait of a consumer at ${command}`, async () => {
      await call('xgroup create s g 0 mkstream');
      const { reply } = await block('ann');
      await call(command);
      expect(await reply).to.match(new RegExp(`^-${code}`));
    });
  }

  it('leaves an entry pending whose client has left, and gives it to no later call', async () => {
    await call('xgroup create s g 0 mkstream');
    await call('xadd s 1 f a');
    rig.link.holds = path === 'primary' ? /"places":\[\{/ : /^POST \/batch/;
    const wire = await rig.send('xreadgroup group g ann block 0 streams s >\r\n');
    await rig.link.untilHolding();
    wire.socket.destroy();
    await eventually(async () => rig.local.gateway.figures().blockedClients === 0);
    await rig.link.deliver();
    expect(await call('xreadgroup group g ann block 20 streams s >')).to.equal('*-1');
    expect(await call('xpending s g')).to.match(/^\*4 :1 /);
  });

  for (const options of ['block 0', 'block 0 noack']) {
    it(`delivers the entry that is on its way when the gateway stops, with ${options}`, async () => {
      await call('xgroup create s g 0 mkstream');
      await call('xadd s 1 f mail');
      const delivery = path === 'primary' ? /"places":\[\{/ : /^POST \/batch/;
      const wire = await rig.sendAndHold(`xreadgroup group g ann ${options} streams s >\r\n`, delivery);
      rig.wire.socket.destroy();
      const closing = rig.local.gateway.close();
      await rig.link.deliver();
      expect((await wire.take(1))[0]).to.include('mail');
      await closing;
    });
  }

  it('closes the connection of an idle consumer without a reply when the gateway stops', async () => {
    await call('xgroup create s g 0 mkstream');
    const wire = await rig.send('xreadgroup group g ann block 0 streams s >\r\n');
    await eventually(async () => (await call('xinfo consumers s g')).includes('ann'));
    rig.wire.socket.destroy();
    await rig.local.gateway.close();
    expect(await wire.closed).to.equal('');
  });

  if (path === 'optimistic') {
    it('does not delay a stop for a consumer whose read has written nothing', async () => {
      await using frozen = await GatewayRig.start(node, { path, hasNearCache: false });
      const wire = await frozen.sendAndHold('xreadgroup group g ann block 0 streams jobs >\r\n', /jobs/);
      frozen.wire.socket.destroy();
      await frozen.local.gateway.close();
      expect(await wire.closed).to.equal('');
    });
  }

  it('counts its lag also after a trim and a deletion, and the entries since its first group', async () => {
    await rig.wire.call('eval', FILL, '1', 's', '9');
    await call('xdel s 1');
    await call('xgroup create s g 0');
    await call('xreadgroup group g ann count 2 streams s >');
    await call('xadd s 10 f v');
    await call('xdel s 7');
    await call('xtrim s minid 5');
    const [group, stream] = [await call('xinfo groups s'), await call('xinfo stream s')];
    expect([fieldIn(group, 'lag'), fieldIn(group, 'entries-read')]).to.deep.equal([':5', ':2']);
    expect(fieldIn(stream, 'entries-added')).to.equal(':9');
    expect(stream).to.include('max-deleted-entry-id $3 7-0');
  });
});
