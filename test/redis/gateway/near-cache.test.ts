/** The near cache as its users meet it: a real node, a real gateway, and real time. */
import { once } from 'node:events';
import { writeFile } from 'node:fs/promises';
import { connect } from 'node:net';
import { expect } from 'chai';
import { MIB } from '../../../lib/base/limits.ts';
import { createRealEnvironment } from '../../../lib/env/real-environment.ts';
import type { TrafficDocument } from '../../../lib/protocol/traffic-document.ts';
import type { GatewayOptions } from '../../../lib/redis/gateway/gateway.ts';
import type { NearCacheFigures } from '../../../lib/redis/gateway/near-cache/near-cache.ts';
import { type NodeProcess, TestCluster, eventually } from '../../support/cluster.ts';
import { FakeClock } from '../../support/fake-clock.ts';
import { FaultyLink, problem } from '../faulty-link.ts';
import { type LocalGateway, startLocalGateway } from '../local-gateway.ts';
import { Wire } from '../wire.ts';
import { describeOnBothPaths } from '../write-paths.ts';

const [ADMIN, READER, WRITER] = ['admin', 'reader', 'writer'].map((name) => name.padEnd(32, '0'));
const TOKENS = `admin ${ADMIN}\nclient-read ${READER}\nclient-write prefix=redis/ ${WRITER}\n`;
const POLLS = /^POST \/borrow/;

describeOnBothPaths('the near cache', (path) => {
  let cluster: TestCluster;
  let node: NodeProcess;
  let link: FaultyLink;
  let local: LocalGateway;
  let wire: Wire;
  let prefix: string;
  let testCount = 0;

  before(async () => {
    cluster = await TestCluster.create();
    await writeFile(`${cluster.directory}/tokens`, TOKENS);
    node = await cluster.start('node', { 'token-file': `${cluster.directory}/tokens` });
    node.accessToken = ADMIN;
  });
  after(() => cluster.dispose());
  afterEach(async () => {
    await link.deliver();
    wire.socket.destroy();
    await local[Symbol.asyncDispose]();
    await link[Symbol.asyncDispose]();
  });

  async function start(options: Partial<GatewayOptions> = {}): Promise<void> {
    testCount += 1;
    prefix = `redis/test${testCount}/0/`;
    link = await FaultyLink.to(node, path);
    const access = { token: WRITER };
    local = await startLocalGateway([link], { prefix: `redis/test${testCount}/`, access, ...options });
    wire = new Wire(local.port);
  }

  const figures = (): NearCacheFigures => local.gateway.figures().nearCache;

  /** Repeats a command until it needs no request, and returns that reply. */
  async function untilHit(...argv: readonly string[]): Promise<string> {
    let reply = '';
    await eventually(async () => {
      const { hits, misses } = figures();
      reply = await wire.call(...argv);
      return figures().hits > hits && figures().misses === misses;
    });
    return reply;
  }

  async function holdPolls(): Promise<void> {
    link.holds = POLLS;
    await link.untilHolding();
  }

  it('answers the reads of a page without a request', async () => {
    await start({ leafBytes: 32 });
    await wire.call('mset', 'a', '1', 'b', '2');
    await wire.call('set', 'added', 'first', 'ex', '100');
    await wire.call('hset', 'h', ...Array.from({ length: 80 }, (_, index) => `text${index}`));
    const page = [
      ['get', 'a'],
      ['get', 'missing'],
      ['mget', 'a', 'missing', 'b'],
      ['hget', 'h', 'text0'],
      ['set', 'added', 'second', 'nx'],
    ];
    await eventually(async () => {
      for (const argv of page) await wire.call(...argv);
      return figures().keyCount === 5;
    });
    for (const argv of page) await untilHit(...argv);
    link.requests.length = 0;
    const replies = [];
    for (const argv of page) replies.push(await wire.call(...argv));
    expect(replies).to.deep.equal(['$1 1', '$-1', '*3 $1 1 $-1 $1 2', '$5 text1', '$-1']);
    expect(link.requests.filter((request) => !POLLS.test(request))).to.deep.equal([]);
    expect(await wire.call('info', 'shiplog')).to.match(/near_cache_lease:1 .*near_cache_hits:[1-9]/);
    await eventually(async () =>
      /near_cache_hits_total [1-9]/.test((await node.request('GET', '/metrics')).body),
    );
  });

  it("drops its copies when a reload names other nodes, and ignores the old primary's last answer", async () => {
    await start();
    await wire.call('set', 'theme', 'old');
    await untilHit('get', 'theme');
    const other = await cluster.start('other');
    await other.set(`${prefix}theme`, 'new');
    await untilHit('get', 'theme');
    await holdPolls();
    local.gateway.reconfigure({ urls: [other.url] });
    expect(figures()).to.include({ keyCount: 0, hasLease: false });
    await link.deliver();
    expect(await untilHit('get', 'theme')).to.equal('$3 new');
  });

  it('shows each kind of write at once', async () => {
    await start();
    const key = `${prefix}k`;
    const send = (method: string, path: string, body = ''): Promise<unknown> =>
      node.request(method, path, { body });
    const beginning = (await node.status()).positions.visible;
    const writes: readonly (readonly [write: () => Promise<unknown>, reply: string])[] = [
      [() => node.set(key, '1'), '$1 1'],
      [() => send('POST', `/incr/${key}?ack=memory`).then(() => node.set('later', '')), '$1 2'],
      [() => send('POST', '/batch', JSON.stringify({ operations: [{ set: key, value: '3' }] })), '$1 3'],
      [() => send('POST', '/import', JSON.stringify({ key, value: '4' })), '$1 4'],
      [() => send('DELETE', `/keys?prefix=${prefix}`), '$-1'],
      [() => wire.call('set', 'k', '5'), '$1 5'],
      [() => send('POST', `/undo?key=${key}&to=${beginning}`), '$-1'],
    ];
    for (const [write, reply] of writes) {
      await untilHit('get', 'k');
      await write();
      expect(await wire.call('get', 'k')).to.equal(reply);
    }
    expect(figures().recalls).to.equal(writes.length);
  });

  it('answers a pipeline of hits like single commands, and shows a write between its reads', async () => {
    await start({ leafBytes: 32 });
    await wire.call('set', 'a', '1');
    await wire.call('hset', 'h', ...Array.from({ length: 80 }, (_, index) => `text${index}`));
    const reads = [
      ['get', 'a'],
      ['hget', 'h', 'text0'],
      ['get', 'h'],
      ['mget', 'a', 'h', 'missing'],
      ['hlen', 'h'],
    ];
    const expected = [];
    for (const argv of reads) expected.push(await untilHit(...argv));
    const replies = await wire.pipeline(reads);
    expect(replies.map((reply) => reply.replaceAll('\r\n', ' ').trimEnd())).to.deep.equal(expected);
    expect(
      await wire.pipeline([
        ['get', 'a'],
        ['get', 'missing'],
      ]),
    ).to.deep.equal(['$1\r\n1\r\n', '$-1\r\n']);
    expect(
      await wire.pipeline([
        ['get', 'a'],
        ['get', 'h'],
      ]),
    ).to.deep.equal([replies[0], replies[2]]);
    const hget = ['hget', 'h', 'text0'];
    expect(await wire.pipeline([hget, ['hset', 'h', 'text0', 'new'], hget])).to.deep.equal([
      '$5\r\ntext1\r\n',
      ':0\r\n',
      '$3\r\nnew\r\n',
    ]);
    expect(await untilHit(...hget)).to.equal('$3 new');
    // The first page comes back, and has to be decoded as it was stored.
    await wire.call('hset', 'h', 'text0', 'text1');
    expect(await untilHit(...hget)).to.equal('$5 text1');
  });

  it('takes all keys of a read from a node if it lacks one of them', async () => {
    await start();
    await untilHit('get', 'a');
    await wire.call('mget', 'a', 'b');
    expect(link.requests.findLast((request) => request.startsWith('POST /mget?bytes'))).to.include(
      `${prefix}a`,
    );
  });

  it('leases neither a session nor a lock, which are written after each read', async () => {
    await start();
    for (let round = 0; round < 5; round += 1) {
      await wire.call('set', 'lock', 'owner', 'nx');
      await wire.call('get', 'session');
      await wire.call('set', 'session', 'same');
      await wire.call('del', 'lock');
    }
    expect(link.requests.filter((request) => POLLS.test(request))).to.deep.equal([]);
  });

  it('makes a write wait for a cut-off gateway, keeps the pipelined writes in order, and names the gateway', async () => {
    await start();
    await untilHit('get', 'k');
    await holdPolls();
    const requestOf = (key: string, last = ''): string =>
      `POST /set/${prefix}${key} HTTP/1.1\r\nHost: localhost\r\nAuthorization: Bearer ${ADMIN}\r\n${last}Content-Length: 1\r\n\r\n1`;
    const socket = connect(Number(new URL(node.url).port), '127.0.0.1').setEncoding('latin1');
    let answers = '';
    socket.on('data', (text: string) => (answers += text));
    socket.write(requestOf('k') + requestOf('next', 'Connection: close\r\n'));
    await once(socket, 'close');
    const [first, second] = [...answers.matchAll(/etag: "\S+-(\d+)"/gi)].map(([, lsn]) => Number(lsn));
    expect(first).to.be.below(second!);
    expect(await wire.call('get', 'k')).to.equal('$1 1');
    const { slowCalls } = JSON.parse((await node.request('GET', '/traffic')).body) as TrafficDocument;
    expect(slowCalls.find(({ key }) => key === `${prefix}k`)).to.include({ gateway: 'local-gateway' });
  });

  it('pauses if only the polls that start over succeed', async () => {
    const clock = FakeClock.withRealTurns();
    await start({ environment: { clock, random: createRealEnvironment().random } });
    link.answers = (request) => (/"basisId"/.test(request) ? problem(400, 'bad-request') : undefined);
    const pollCount = (): number => link.requests.filter((request) => POLLS.test(request)).length;
    const read = (): Promise<string> => wire.call('get', 'k');
    await eventually(() => read().then(() => pollCount() >= 5));
    for (let count = 0; count < 20; count += 1) await read();
    expect(pollCount()).to.equal(5);
    link.answers = () => undefined;
    await eventually(async () => {
      // The gateway's clock must not outrun the node's, or each lease may expire before it arrives.
      clock.advanceSync(10);
      await read();
      return figures().hits > 0;
    });
    wire.socket.destroy();
  });

  it('stays within a quarter of the memory', async () => {
    await start({ memoryBytesMax: 4 * MIB });
    const keys = Array.from({ length: 20 }, (_, index) => `k${index}`);
    for (const key of keys) await wire.call('set', key, 'v'.repeat(100_000));
    for (const key of keys) for (let read = 0; read < 3; read += 1) await wire.call('get', key);
    await untilHit('get', 'k0');
    expect(figures().bytes).to.be.within(MIB / 2, MIB);
    expect(await wire.call('info', 'shiplog')).to.include(
      'near_cache_limit:it has filled its share of --memory',
    );
  });

  for (const [reason, refusal, begin] of [
    ['its token may only read', 'may not write', () => start({ access: { token: READER } })],
    ['it is turned off', '--no-near-cache', () => start({ hasNearCache: false })],
    [
      'its polls find no route',
      'no-such-route',
      async () => {
        await start();
        link.answers = (request) => (POLLS.test(request) ? problem(404, 'no-such-route') : undefined);
      },
    ],
  ] as const) {
    it(`asks a node for each read, and says why, if ${reason}`, async () => {
      await begin();
      await eventually(async () => {
        expect(await wire.call('get', 'k')).to.equal('$-1');
        return figures().refusal !== undefined;
      });
      expect(await wire.call('info', 'shiplog')).to.include(refusal);
      expect(figures()).to.include({ hits: 0, keyCount: 0, hasLease: false });
    });
  }
});
