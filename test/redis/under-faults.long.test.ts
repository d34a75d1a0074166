import { setTimeout as sleep } from 'node:timers/promises';
import { expect } from 'chai';
import type { GatewayOptions } from '../../lib/redis/gateway/gateway.ts';
import { type NodeProcess, TestCluster, eventually } from '../support/cluster.ts';
import { FaultyLink, problem } from './faulty-link.ts';
import { WRITES } from './gateway-rig.ts';
import { type LocalGateway, startLocalGateway } from './local-gateway.ts';
import { Wire } from './wire.ts';
import { describeOnBothPaths } from './write-paths.ts';

describeOnBothPaths('a gateway under faults', (path) => {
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
    await link[Symbol.asyncDispose]();
  });

  async function start(options: Partial<GatewayOptions> = {}): Promise<void> {
    link = await FaultyLink.to(node, path);
    local = await startLocalGateway([link], options);
    wire = new Wire(local.port);
    await eventually(async () => (await wire.call('flushdb')) === '+OK');
  }

  /** Sends commands on a new connection, and returns it once the link holds their first write. */
  async function sendAndHold(commands: string): Promise<Wire> {
    const sender = new Wire(local.port);
    link.holds = WRITES;
    sender.socket.write(commands);
    await link.untilHolding();
    return sender;
  }

  it('fails commands and PING at once in each outage, and logs its beginning and end', async () => {
    await start({ timeoutMs: 1_000 });
    for (const count of [1, 2]) {
      link.refuse(/./);
      await eventually(async () => (await wire.call('get', 'k')).includes('no node serves reads'));
      expect(await wire.call('get', 'unsent')).to.match(/^-ERR no-primary/);
      expect(await wire.call('ping')).to.match(/^-ERR no-primary/);
      expect(await wire.call('info', 'shiplog')).to.include('shiplog_reads_available:0');
      link.refuse(undefined);
      await eventually(async () => local.gateway.figures().canRead);
      expect(await wire.call('ping')).to.equal('+PONG');
      expect(local.log.filter((line) => line.includes('outage'))).to.have.length.at.least(2 * count);
    }
    expect(link.requests.join()).not.to.include('unsent');
  });

  it('learns of an outage from clients that never wait, and goes on reading while only writes fail', async () => {
    await start({ timeoutMs: 3_000 });
    await wire.call('set', 'k', 'v');
    const impatient = await sendAndHold('set k lost\r\n');
    await sleep(500);
    impatient.socket.resetAndDestroy();
    await eventually(async () => !local.gateway.figures().canWrite);
    const replies = await wire.pipeline([['get', 'k'], ['append', 'k', 'w'], ['strlen', 'k'], ['ping']]);
    expect(replies.join('')).to.match(/^\$1\r\nv\r\n-ERR \S+ no node serves writes.*\r\n:1\r\n\+PONG/);
  });

  for (const [status, code] of [
    [409, 'quota-exceeded'],
    [507, 'disk-full'],
  ] as const) {
    it(`fails only the write that gets ${code}, not those that share its batch`, async () => {
      await start();
      link.answers = (request) => (request.includes('large') ? problem(status, code) : undefined);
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
});
