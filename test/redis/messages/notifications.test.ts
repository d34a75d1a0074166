import { hash } from 'node:crypto';
import { writeFile } from 'node:fs/promises';
import { setImmediate } from 'node:timers/promises';
import { expect } from 'chai';
import { connect } from '../../../lib/client/index.ts';
import { EVENT_FLAGS_SUFFIX } from '../../../lib/protocol/gateway-setting.ts';
import { type NodeProcess, TestCluster, eventually } from '../../support/cluster.ts';
import { problem } from '../faulty-link.ts';
import { GatewayRig } from '../gateway-rig.ts';
import { startLocalGateway } from '../local-gateway.ts';
import { Wire } from '../wire.ts';
import { Listener } from './listener.ts';

const SETTING = 'notify-keyspace-events';
const KEYSPACE = '__keyspace@0__:';

describe('keyspace notifications', () => {
  let cluster: TestCluster;
  let node: NodeProcess;
  let near: GatewayRig;
  let far: GatewayRig;

  before(async () => {
    cluster = await TestCluster.create();
    node = await cluster.start('node');
  });
  after(() => cluster.dispose());
  beforeEach(async () => {
    near = await GatewayRig.start(node, { leafBytes: 64 });
    far = await GatewayRig.start(node, { prefix: near.prefix });
    await near.wire.call('config', 'set', SETTING, 'KEA');
  });
  afterEach(() => Promise.all([near, far].map((rig) => rig[Symbol.asyncDispose]())));

  const listen = (pattern = `${KEYSPACE}*`): Promise<Listener> => Listener.onEvents(far.local.port, pattern);

  async function eventsAfter(listener: Listener, ...commands: readonly string[]): Promise<string> {
    for (const command of commands) await near.wire.call(...command.split(' '));
    return (await listener.events(near.wire)).join(', ').replaceAll(KEYSPACE, '');
  }

  function watchedPrefixes(): string {
    const target = far.link.requests.findLast((request) => request.startsWith('GET /watch'))!;
    return new URLSearchParams(target.split('?')[1]).getAll('prefix').join(' ').replaceAll(near.prefix, '');
  }

  it('have a setting beside those that monitors look up', async () => {
    for (const name of ['slowlog-max-len', 'slowlog-log-slower-than', 'maxclients', 'timeout']) {
      expect(await far.wire.call('config', 'get', name)).to.match(new RegExp(`${name} \\$\\d+ -?\\d+`));
    }
  });

  it('follow a setting that all gateways share', async () => {
    using listener = await listen('__key*__:*');
    expect(await far.wire.call('config', 'get', 'notify*')).to.include('$3 AKE');
    const steps = ['', 'Eg', 'K$'].flatMap((flags) => [
      `config set ${SETTING} ${flags}`,
      `set k${flags} v`,
      `del k${flags}`,
    ]);
    expect(await eventsAfter(listener, ...steps)).to.equal('__keyevent@0__:del kEg, kK$ set');
  });

  it('come for keys that begin with a number, in a high database too', async () => {
    using listener = await listen('__keyspace@*__:*');
    const steps = ['select 20', 'set 42/settings 1', 'set cursors/1 1', 'select 0'];
    expect(await eventsAfter(listener, ...steps)).to.equal(
      '__keyspace@20__:42/settings set, __keyspace@20__:cursors/1 set',
    );
  });

  it('go on after FLUSHALL, and after a delete of the setting', async () => {
    using listener = await listen();
    expect(await eventsAfter(listener, 'set a 1', 'flushall')).to.equal('a set, a del');
    await node.delete(near.prefix + EVENT_FLAGS_SUFFIX);
    expect(await eventsAfter(listener, 'set b 1')).to.equal('b set');
    await eventually(async () => (await node.get(near.prefix + EVENT_FLAGS_SUFFIX)) === 'AKE');
  });

  it('are logged as off if a client waits for them in vain', async () => {
    await near.wire.call('config', 'set', SETTING, '');
    using listener = await listen();
    expect([await eventsAfter(listener, 'set a 1'), watchedPrefixes()]).to.deep.equal(['', 'channels/']);
    expect(far.local.log.join()).to.include('which are off');
  });

  for (const [flags, command, warning] of [
    ['KEA', 'subscribe __keyevent@0__:lpush', 'lpush, which never fires: subscribe to rpush'],
    ['KEA', 'psubscribe __keyevent@*:hdel', 'hdel, which never fires: subscribe to hset'],
    ['KEA', 'psubscribe __keyevent@0__:zpop*', 'zpopmin, which never fires: subscribe to zadd'],
    ['KEA', 'subscribe __keyevent@0__:expird __keyevent@0__:*', 'never fires: the events are set, del'],
    ['Eg', 'subscribe __keyevent@0__:expired', 'lacks the letter x'],
    ['KA', 'subscribe __keyevent@0__:expired', 'lacks the letter E'],
    ['EA', 'psubscribe __keyspace@0__:*', 'lacks the letter K'],
  ] as const) {
    it(`are logged once as missing for ${command} under ${flags}`, async () => {
      await near.wire.call('config', 'set', SETTING, flags);
      for (const wire of [far.connect(), far.connect()]) await wire.call(...command.split(' '));
      const warnings = far.local.log.filter((line) => line.includes('has subscribed'));
      expect(warnings).to.have.length(1);
      expect(warnings[0]).to.include(warning);
    });
  }

  it('are not logged as missing if a pattern matches some', async () => {
    const patterns = ['__key*__:*', '__keyevent@0__:?push', '__keyevent@*', `${KEYSPACE}lpush`];
    using _listener = await Listener.onEvents(far.local.port, ...patterns);
    expect(far.local.log.join()).not.to.include('has subscribed');
  });

  it('have a setting of which an undo warns, if it changes it', async () => {
    const client = connect(node.url);
    const { position } = await client.set(`${near.prefix}0/k`, 'v');
    const undo = async (): Promise<string> => {
      const target = `/undo?prefix=${near.prefix}&to=${position}`;
      return (await fetch(node.url + target, { method: 'POST' })).text();
    };
    await near.wire.call('config', 'set', SETTING, 'Ex');
    expect(await undo()).to.include(String.raw`${SETTING} from \"xE\" to \"AKE\"`);
    expect(await undo()).not.to.include('warnings');
  });

  it("don't wait, nor do messages, while the watch for another subscription connects", async () => {
    using listener = await listen(`${KEYSPACE}a*`);
    far.link.holds = /^GET \/watch/;
    const waiter = far.connect();
    let isConfirmed = false;
    const subscribing = waiter.call('subscribe', `${KEYSPACE}b`).then(() => (isConfirmed = true));
    await far.link.untilHolding();
    expect([await eventsAfter(listener, 'set a1 v'), isConfirmed]).to.deep.equal(['a1 set', false]);
    await far.link.deliver();
    await subscribing;
    expect(await eventsAfter(listener, 'set b v', 'set a2 v')).to.equal('a2 set');
    expect((await waiter.take(1))[0]).to.include(`${KEYSPACE}b`);
  });

  it('need few watches for many short subscriptions', async () => {
    using listener = await listen(`${KEYSPACE}config:*`);
    const waiter = far.connect();
    const before = far.countRequests(/^GET \/watch/);
    for (let index = 0; index < 100; index += 1) {
      await waiter.call('subscribe', `${KEYSPACE}result:${hash('md5', String(index))}`);
      await waiter.call('unsubscribe');
    }
    expect(far.countRequests(/^GET \/watch/) - before).to.be.below(30);
    expect(watchedPrefixes()).to.equal('channels/ 0/config: 0/result:');
    await far.clock.advance(1_000);
    await eventually(() => watchedPrefixes() === 'channels/ 0/config:');
    expect(await eventsAfter(listener, 'set config:a v')).to.equal('config:a set');
  });

  it('tell of HTTP writes, imports and undos', async () => {
    using listener = await listen();
    const [client, key] = [connect(node.url), `${near.prefix}0/k`];
    const { position } = await client.set(key, 'v');
    await client.batch([{ touch: key, ttl: '1h' }, { touch: key, ttl: 'never' }, { del: key }]);
    await fetch(`${node.url}/undo?key=${key}&to=${position}`, { method: 'POST' }).then((answer) =>
      answer.text(),
    );
    const body = `${JSON.stringify({ key: `${key}2`, value: 'v' })}\n`;
    const headers = { 'Content-Type': 'application/x-ndjson' };
    await fetch(`${node.url}/import`, { method: 'POST', headers, body }).then((answer) => answer.text());
    expect(await eventsAfter(listener)).to.equal('k set, k expire, k persist, k del, k set, k2 set');
  });

  it('name a collection by its type, and show neither pages nor hashed keys', async () => {
    using listener = await listen();
    const members = Array.from({ length: 200 }, (_, index) => `member${index}`).join(' ');
    const commands = [
      `sadd s ${members}`,
      'expire s 99',
      'srem s member1',
      'del s',
      'hset h f v',
      'zadd z 1 m',
      'lpush l e',
      'xadd x * f v',
      `set ${'k'.repeat(5_000)} v`,
    ];
    expect(await eventsAfter(listener, ...commands)).to.equal(
      's sadd, s expire, s sadd, s del, h hset, z zadd, l rpush, x xadd',
    );
  });

  it('announce an expired key once', async () => {
    using listener = await listen('__keyevent@0__:expired');
    await near.wire.call('set', 'k', 'v', 'px', '10');
    expect([await listener.payloads(1), await eventsAfter(listener)]).to.deep.equal([['k'], '']);
  });

  it('begin with the subscription, and are watched only while it lasts', async () => {
    using listener = await listen(`${KEYSPACE}a*`);
    await near.wire.call('set', 'b-early', 'v');
    await listener.call('psubscribe', `${KEYSPACE}b*`);
    expect(await eventsAfter(listener, 'mset a v b v c v')).to.equal('a set, b set');
    expect(watchedPrefixes()).to.equal('channels/ 0/a 0/b');
    await listener.call('punsubscribe', `${KEYSPACE}a*`);
    await far.clock.advance(1_000);
    await eventually(() => watchedPrefixes() === 'channels/ 0/b');
  });

  it('come once and in order while other subscriptions keep changing the watch', async () => {
    using listener = await listen(`${KEYSPACE}k*`);
    const keys = Array.from({ length: 120 }, (_, index) => `k${index}`);
    const other = far.connect();
    for (const key of keys) {
      await Promise.all([
        near.wire.call('set', key, 'v'),
        other.call('subscribe', `${KEYSPACE}other-${key}`),
      ]);
    }
    expect(await eventsAfter(listener, 'del other-k7', 'set other-k7 v')).to.equal(
      keys.map((key) => `${key} set`).join(', '),
    );
    expect((await other.take(1))[0]).to.include('other-k7');
  });

  it('of one huge commit leave turns for other clients', async () => {
    using listener = await listen();
    const keys = Array.from({ length: 5_000 }, (_, index) => `k${index}`);
    const writing = near.wire.call('mset', ...keys.flatMap((key) => [key, 'v']));
    const delivered = (): number => far.local.gateway.figures().deliveredMessages;
    while (delivered() === 0) await setImmediate();
    expect(delivered()).to.be.below(keys.length);
    await writing;
    expect(await eventsAfter(listener)).to.equal(keys.map((key) => `${key} set`).join(', '));
  });

  it("close a subscriber that can't get all of them", async () => {
    using listener = await listen();
    far.link.answers = () => problem(410, 'position-compacted');
    far.local.gateway.reconfigure({ urls: [far.link.url] });
    await listener.closed;
    expect(far.local.log.join()).to.include('would miss messages');
  });

  it("stay within a token's prefixes", async () => {
    const [all, limited] = ['a'.repeat(32), 'b'.repeat(32)];
    const file = `${cluster.directory}/tokens`;
    await writeFile(
      file,
      `client-write ${all}\nclient-read prefix=redis/0/ prefix=redis/channels/ ${limited}\n`,
      { mode: 0o600 },
    );
    const guarded = await cluster.start('guarded', { 'token-file': file });
    await using writing = await startLocalGateway([guarded], { access: { token: all } });
    await using reading = await startLocalGateway([guarded], { access: { token: limited } });
    using wire = new Wire(writing.port);
    await wire.call('config', 'set', SETTING, 'KA');
    using listener = await Listener.onEvents(reading.port, '__key*__:*');
    await wire.pipeline([
      ['set', 'open', 'v'],
      ['select', '1'],
      ['set', 'secret', 'v'],
    ]);
    expect(await listener.events(wire)).to.deep.equal([`${KEYSPACE}open set`]);
  });
});
