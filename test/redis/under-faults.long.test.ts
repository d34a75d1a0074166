import { setTimeout as sleep } from 'node:timers/promises';
import { expect } from 'chai';
import type { GatewayOptions } from '../../lib/redis/gateway.ts';
import { type Fetch, problem } from '../client/fake-fetch.ts';
import { type NodeProcess, TestCluster, eventually } from '../support/cluster.ts';
import { FaultyLink } from './faulty-link.ts';
import { type LocalGateway, startLocalGateway } from './local-gateway.ts';
import { Wire } from './wire.ts';

const WRITES = /^POST \/(batch|set)/;
/** A client that leaves after this long has given up. */
const GIVE_UP_MS = 450;

describe('a gateway under faults', () => {
  let cluster: TestCluster;
  let node: NodeProcess;
  let link: FaultyLink;
  let local: LocalGateway;
  let wire: Wire;

  before(async () => {
    cluster = await TestCluster.create();
    node = await cluster.start('node');
  });
  after(() => cluster.dispose());
  afterEach(async () => {
    wire.socket.destroy();
    await local[Symbol.asyncDispose]();
  });

  async function start(options: Partial<GatewayOptions> = {}): Promise<void> {
    link = new FaultyLink();
    local = await startLocalGateway([node], { access: { fetch: link.fetch }, ...options });
    wire = new Wire(local.port);
    await eventually(async () => (await wire.call('flushdb')) === '+OK');
  }

  /** Sends commands on a new connection, and returns it once the link holds their first write. */
  async function sendAndHold(commands: string): Promise<Wire> {
    const sender = new Wire(local.port);
    link.holds = WRITES;
    sender.socket.write(commands);
    await eventually(async () => link.heldCount > 0);
    return sender;
  }

  async function giveUp(sender: Wire): Promise<string> {
    await sleep(GIVE_UP_MS);
    sender.socket.end();
    return sender.closed;
  }

  for (const [abandoned, later, expected] of [
    ['set k old', 'set k new', 'new'],
    ['set k old', 'getdel k', undefined],
    ['set k old', 'flushdb', undefined],
    [`eval "redis.call('set', 'k', 'old')" 0`, 'mset k new', 'new'],
    ['flushdb', 'set other new', undefined],
  ] as const) {
    it(`does not let ${abandoned}, once given up, overtake ${later}`, async () => {
      await start();
      await wire.call('set', 'other', 'first');
      expect(await giveUp(await sendAndHold(`${abandoned}\r\n`))).to.match(/^-ERR outcome-unknown/);
      link.holds = undefined;
      expect(await wire.call(...later.split(' '))).not.to.match(/^-/);
      const other = await node.get('redis/0/other');
      await link.deliver();
      expect([await node.get('redis/0/k'), await node.get('redis/0/other')]).to.deep.equal([expected, other]);
    });
  }

  it('drops the waiting commands of a client that has hung up', async () => {
    await start();
    using _first = await sendAndHold('set k first\r\n');
    const second = new Wire(local.port);
    await second.call('ping');
    second.socket.write('set k second\r\nselect 0\r\nset next second\r\n');
    await sleep(GIVE_UP_MS);
    expect(await giveUp(second)).to.match(/^-ERR timeout: the connection is ending/);
    await link.deliver();
    expect(await wire.call('append', 'k', '!')).to.equal(':6');
    expect(link.requests.join()).not.to.include('second');
  });

  it('answers a client that half-closes, and keeps its writes ahead of later ones', async () => {
    await start();
    link.holds = /\/a\b|%2Fa\b/;
    const parting = new Wire(local.port);
    parting.socket.end('set a old\r\nselect 0\r\nset b old\r\n');
    await eventually(async () => link.heldCount > 0);
    expect(await wire.call('set', 'unrelated', 'new')).to.equal('+OK');
    const later = wire.call('set', 'b', 'new');
    await sleep(100);
    await link.deliver();
    expect([await parting.closed, await later]).to.deep.equal(['+OK\r\n'.repeat(3), '+OK']);
    expect(await node.get('redis/0/b')).to.equal('new');
  });

  it('does not hold up others behind a half-closed client that goes on reading', async () => {
    await start();
    link.holds = /first/;
    using parting = new Wire(local.port);
    const commands = ['set first 1', 'set second 1', 'set third 1', 'flushdb'];
    parting.socket.end(commands.map((command) => `${command}\r\nselect 0\r\n`).join(''));
    for (const next of [/second/, /third/]) {
      await eventually(async () => link.heldCount > 0);
      await sleep(GIVE_UP_MS);
      await link.deliver(next);
    }
    expect(await wire.call('set', 'unrelated', 'new')).to.equal('+OK');
    await link.deliver();
  });

  it('counts the timeout from the arrival, so that a command behind a stuck one is never sent', async () => {
    await start({ timeoutMs: 1_000 });
    link.holds = WRITES;
    const replies = await wire.pipeline([
      ['set', 'k', 'first'],
      ['select', '0'],
      ['get', 'second'],
    ]);
    expect(replies.map((reply) => reply.split(/[:\r]/)[0])).to.deep.equal([
      '-ERR outcome-unknown',
      '+OK',
      '-ERR timeout',
    ]);
    expect(link.requests.join()).not.to.include('second');
  });

  it('fails commands and PING at once in each outage, and logs its beginning and end', async () => {
    await start({ timeoutMs: 1_000 });
    for (const count of [1, 2]) {
      link.refuses = /./;
      await eventually(async () => (await wire.call('get', 'k')).includes('no node serves reads'));
      expect(await wire.call('get', 'unsent')).to.match(/^-ERR no-primary/);
      expect(await wire.call('ping')).to.match(/^-ERR no-primary/);
      expect(await wire.call('info', 'shiplog')).to.include('shiplog_reads_available:0');
      link.refuses = undefined;
      await eventually(async () => local.gateway.figures().canRead);
      expect(await wire.call('ping')).to.equal('+PONG');
      expect(local.log.filter((line) => line.includes('outage'))).to.have.length.at.least(2 * count);
    }
    expect(link.requests.join()).not.to.include('unsent');
  });

  it('learns of an outage from clients that never wait, and goes on reading while only writes fail', async () => {
    await start({ timeoutMs: 3_000 });
    await wire.call('set', 'k', 'v');
    await giveUp(await sendAndHold('set k lost\r\n'));
    await eventually(async () => !local.gateway.figures().canWrite);
    const replies = await wire.pipeline([['get', 'k'], ['append', 'k', 'w'], ['strlen', 'k'], ['ping']]);
    expect(replies.join('')).to.match(/^\$1\r\nv\r\n-ERR \S+ no node serves writes.*\r\n:1\r\n\+PONG/);
  });

  for (const [status, code] of [
    [409, 'quota-exceeded'],
    [507, 'disk-full'],
  ] as const) {
    it(`fails only the write that gets ${code}, not those that share its batch`, async () => {
      const refusing: Fetch = async (url, init) =>
        JSON.stringify(init.body ?? '').includes('large') ? problem(status, code) : fetch(url, init);
      await start({ access: { fetch: refusing } });
      const wires = [wire, new Wire(local.port), new Wire(local.port), new Wire(local.port)];
      await Promise.all(wires.map((each) => each.call('ping')));
      const lines = ['getdel k', 'set k large', 'getex k', 'get k'];
      const replies = await Promise.all(wires.map((each, index) => each.call(...lines[index]!.split(' '))));
      for (const each of wires) each.socket.destroy();
      expect(replies.map((reply) => reply.split(':')[0])).to.deep.equal([
        '$-1',
        `-ERR ${code}`,
        '$-1',
        '$-1',
      ]);
    });
  }

  it('answers a write that has left before it closes its connection for memory', async () => {
    await start({ memoryBytesMax: 1_000 });
    const sender = await sendAndHold('incr k\r\n');
    sender.socket.write('x'.repeat(2_000));
    expect(await sender.closed).to.match(/^-ERR outcome-unknown/);
  });

  for (const [holders, input] of [
    ['slow readers', 'get page\r\nping\r\n'.repeat(200)],
    ['clients with unfinished commands', `*2\r\n$4\r\necho\r\n$900000\r\n${'x'.repeat(800_000)}`],
  ] as const) {
    it(`closes ${holders} that fill its memory together, and serves the others`, async () => {
      await start({ memoryBytesMax: 2_000_000 });
      await wire.call('set', 'page', 'x'.repeat(100_000));
      const greedy = Array.from({ length: 4 }, () => new Wire(local.port));
      for (const { socket } of greedy) socket.pause().write(input);
      await eventually(async () => local.gateway.figures().evictedConnections > 0);
      expect(local.gateway.figures().bufferedBytes).to.be.at.most(3_000_000);
      expect(await wire.call('exists', 'page')).to.equal(':1');
      for (const { socket } of greedy) socket.destroy();
      await eventually(async () => local.gateway.figures().bufferedBytes === 0);
    });
  }

  it('lets a transaction finish when it closes', async () => {
    await start();
    await wire.call('multi');
    const closing = local.gateway.close();
    await wire.call('incr', 'k');
    await sleep(50);
    expect(await wire.call('exec')).to.equal('*1 :1');
    await Promise.all([closing, wire.closed]);
  });
});
