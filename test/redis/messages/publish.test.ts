/** A message passes through the log with its transaction. */
import { expect } from 'chai';
import { type NodeProcess, TestCluster, eventually } from '../../support/cluster.ts';
import { GatewayRig, WRITES } from '../gateway-rig.ts';
import { describeOnBothPaths } from '../write-paths.ts';
import { Listener } from './listener.ts';

const PUBLISH = "return redis.call('publish', ARGV[1] .. 's', ARGV[2])";

describe('messages', () => {
  let cluster: TestCluster;
  let node: NodeProcess;

  before(async () => {
    cluster = await TestCluster.create();
    node = await cluster.start('node');
  });
  after(() => cluster.dispose());

  describeOnBothPaths('through two gateways', (path) => {
    let near: GatewayRig;
    let far: GatewayRig;
    let listener: Listener;

    beforeEach(async () => {
      near = await GatewayRig.start(node, { path });
      far = await GatewayRig.start(node, { path, prefix: near.prefix });
      listener = await Listener.on(far.local.port, 'subscribe', 'news');
    });
    afterEach(async () => {
      listener.socket.destroy();
      await Promise.all([near, far].map((rig) => rig[Symbol.asyncDispose]()));
    });

    it('reach their own publisher after its reply', async () => {
      using wire = await Listener.on(near.local.port, 'hello', '3');
      await wire.call('subscribe', 'news');
      for (const payload of ['small', 'large'.repeat(10_000)]) {
        for (const commands of [
          [['multi'], ['publish', 'news', payload], ['exec']],
          [['eval', PUBLISH, '0', 'new', payload]],
        ]) {
          expect((await wire.pipeline(commands)).at(-1)).to.match(/^(\*1\r\n)?:1\r\n$/);
          expect(await wire.payloads(1)).to.deep.equal([payload]);
        }
      }
    });

    it('of SPUBLISH reach only shard subscribers, who get no others', async () => {
      const channels = ['news', '', '\xff\n', 'long'.repeat(1_000)];
      using sharded = await Listener.on(far.local.port, 'hello', '3');
      for (const channel of channels) await sharded.call('ssubscribe', channel);
      using own = await Listener.on(near.local.port, 'ssubscribe', 'news');
      await own.call('psubscribe', 'n*');
      const replies = await near.wire.pipeline([
        ['publish', 'news', 'plain'],
        ['spublish', 'news', '1'],
        ['eval', "return redis.call('spublish', 'news', '2')", '0'],
        ['multi'],
        ['append', 'a', 'b'],
        ['spublish', 'news', '\xfe'],
        ['exec'],
        ...channels.map((channel) => ['spublish', channel, 'each']),
        ['publish', 'news', 'last'],
      ]);
      expect([...replies.slice(0, 3), replies[6]]).to.deep.equal([
        ':1\r\n',
        ':1\r\n',
        ':1\r\n',
        '*2\r\n:1\r\n:1\r\n',
      ]);
      expect(await listener.payloads(2)).to.deep.equal(['plain', 'last']);
      expect(await own.payloads(6)).to.deep.equal(['plain', '1', '2', '\xfe', 'each', 'last']);
      expect(await sharded.payloads(3)).to.deep.equal(['1', '2', '\xfe']);
      expect(await sharded.take(channels.length)).to.deep.equal(
        channels.map((name) => `>3\r\n$8\r\nsmessage\r\n$${name.length}\r\n${name}\r\n$4\r\neach\r\n`),
      );
    });

    it('arrive in order from a lone command, a pipeline, MULTI and Lua, and from any database', async () => {
      await near.wire.pipeline([
        ['publish', 'news', '1'],
        ['select', '3'],
        ['publish', 'news', '2'],
        ['set', 'a', 'b'],
        ['publish', 'news', '3'],
        ['multi'],
        ['publish', 'news', '4'],
        ['append', 'a', 'c'],
        ['publish', 'news', '5'],
        ['exec'],
        ['eval', PUBLISH, '0', 'new', '6'],
      ]);
      expect(await listener.payloads(6)).to.deep.equal(['1', '2', '3', '4', '5', '6']);
      expect(near.countRequests(/^POST \/redis/) > 0).to.equal(path === 'primary');
      expect(near.countRequests(/^POST \/batch.*"4"/) > 0).to.equal(path === 'optimistic');
    });

    it("count only their own gateway's subscribers, also in a script", async () => {
      using pattern = await Listener.on(far.local.port, 'psubscribe', 'n*');
      const commands = [
        ['publish', 'news', '1'],
        ['hset', 'hash', 'field', '1'],
        ['hsetnx', 'hash', 'field', '1'],
        ['publish', 'none', '2'],
        ['eval', PUBLISH, '0', 'new', '3'],
      ];
      expect((await far.wire.pipeline(commands)).join('')).to.equal(':2\r\n:1\r\n:0\r\n:1\r\n:2\r\n');
      expect((await near.wire.pipeline(commands)).join('')).to.equal(':0\r\n'.repeat(5));
      expect(await pattern.payloads(6)).to.deep.equal(['1', '2', '3', '1', '2', '3']);
    });

    it('count the subscribers of a channel that a script is given, among very many', async () => {
      const names = Array.from({ length: 300 }, (_, index) => `room${index}`);
      await listener.call('subscribe', ...names);
      expect(await far.wire.call('eval', "return redis.call('publish', ARGV[1], '')", '0', 'room7')).to.equal(
        ':1',
      );
      expect(far.countRequests(/room8/)).to.equal(0);
    });

    it('are not sent by a transaction whose watched key has changed', async () => {
      await near.wire.call('watch', 'key');
      await far.wire.call('set', 'key', 'changed');
      await near.wire.pipeline([
        ['multi'],
        ['publish', 'news', 'void'],
        ['exec'],
        ['publish', 'news', 'next'],
      ]);
      expect(await listener.payloads(1)).to.deep.equal(['next']);
    });

    it('are sent once by a script that has to run again', async () => {
      const script = "redis.call('publish', 'news', redis.call('incr', ARGV[1]))";
      const held = await near.sendAndHold(`eval "${script}" 0 count\r\n`);
      await far.wire.call('set', 'count', '10');
      await near.link.deliver();
      await held.take(1);
      await near.wire.call('publish', 'news', 'end');
      expect(await listener.payloads(2)).to.deep.equal(['11', 'end']);
    });

    it('are sent once if their request is repeated', async () => {
      const held = await near.sendAndHold(`eval "${PUBLISH}" 0 new once\r\n`);
      near.link.cut();
      await held.take(1);
      await near.link.deliver();
      await near.wire.call('publish', 'news', 'end');
      expect(await listener.payloads(2)).to.deep.equal(['once', 'end']);
    });

    it('do not wait for other publishers of their channel', async () => {
      near.link.holds = WRITES;
      const sent = [
        await near.send('publish news 1\r\n'),
        await near.send('publish news 2\r\n'),
        await near.send('multi\r\nappend a x\r\npublish news 3\r\nexec\r\n'),
      ];
      await eventually(async () => near.countRequests(WRITES) === sent.length);
    });

    it('never land behind a later one once their client has given up', async () => {
      await near.giveUp(await near.sendAndHold('publish news old\r\n'));
      near.link.cut();
      await near.wire.call('publish', 'news', 'new');
      await near.link.deliver();
      await near.wire.call('publish', 'news', 'end');
      expect(await listener.payloads(2)).to.deep.equal(['new', 'end']);
    });

    it('may have any bytes, in channels with any name', async () => {
      const channels = ['', '\xff\x00', 'caf\xc3\xa9', 'x'.repeat(5_000), '~shiplog-long/surveys'];
      await near.wire.call('hset', 'hash', 'field', 'value');
      const payloads = ['', '\x00\xff\r\n', (await near.stored('hash'))!, '\xfe'.repeat(100_000)];
      for (const channel of channels) {
        await listener.call('subscribe', channel);
        for (const payload of payloads) {
          await near.wire.call('publish', channel, payload);
          await near.wire.call('eval', "redis.call('publish', ARGV[1], ARGV[2])", '0', channel, payload);
          const message = `*3\r\n$7\r\nmessage\r\n$${channel.length}\r\n${channel}\r\n$${payload.length}\r\n${payload}\r\n`;
          expect(await listener.take(2)).to.deep.equal([message, message]);
        }
      }
    });
  });
});
