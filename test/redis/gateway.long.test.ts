import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { Redis } from 'ioredis';
import { expect } from 'chai';
import { type NodeProcess, TestCluster, eventually } from '../support/cluster.ts';
import { requires } from '../support/requires.ts';
import { type GatewayProcess, djangoPython, outputOf, spawnGateway } from './gateway-process.ts';
import { Wire } from './wire.ts';
import { LAUNCHER } from '../support/program.ts';

const MEBIBYTE = 'v'.repeat(1 << 20);

describe('shiplog redis', () => {
  let cluster: TestCluster;
  let node: NodeProcess;
  let gateway: GatewayProcess;
  let wire: Wire;

  before(async () => {
    cluster = await TestCluster.create();
    node = await cluster.start('node');
    // On a busy machine, the largest writes of these tests outlast the default timeout.
    gateway = await spawnGateway([node], '--timeout', '60s');
    wire = new Wire(gateway.port);
  });
  after(() => Promise.all([gateway.server.kill(), cluster.dispose()]));

  it('keeps each database under its prefix, and flushes nothing else', async () => {
    using other = new Wire(gateway.port);
    await node.set('redis/own', 'stays');
    await other.pipeline([
      ['select', '10'],
      ['set', 'color', 'blue'],
      ['select', '1'],
      ['set', 'color', 'red'],
      ['flushdb'],
    ]);
    expect([await node.get('redis/10/color'), await node.get('redis/1/color')]).to.deep.equal([
      'blue',
      undefined,
    ]);
    await other.call('flushall');
    expect([await node.get('redis/10/color'), await node.get('redis/own')]).to.deep.equal([
      undefined,
      'stays',
    ]);
  });

  it('scans more than a page with ioredis, long keys included', async () => {
    const redis = new Redis(gateway.port, '127.0.0.1');
    try {
      const keys = [
        `scan:${'long'.repeat(500)}`,
        ...Array.from({ length: 2_500 }, (_, index) => `scan:${index}`),
      ];
      await Promise.all(keys.map((key) => redis.set(key, key, 'EX', 600)));
      const pages = await redis.scanStream({ match: 'scan:*' }).toArray();
      expect(pages.flat()).to.have.members(keys);
      expect(await redis.mget(keys)).to.deep.equal(keys);
      expect(await redis.pttl('scan:1')).to.be.within(500_000, 600_000);
      expect(await redis.del(keys)).to.equal(keys.length);
    } finally {
      redis.disconnect();
    }
  });

  it('lets one of several transactions on a watched key through, and aborts no other', async () => {
    const wires = Array.from({ length: 8 }, () => new Wire(gateway.port));
    for (const each of wires.slice(4)) await each.call('watch', 'seat');
    const runs = wires.map((each, index) =>
      each.pipeline([['multi'], [index < 4 ? 'get' : 'incr', 'seat'], ['exec'], ['quit']]),
    );
    const isAborted = (await Promise.all(runs)).map((replies) => replies[2] === '*-1\r\n');
    expect(isAborted.slice(0, 4)).not.to.include(true);
    expect(isAborted.filter(Boolean)).to.have.length(3);
    expect(await node.get('redis/0/seat')).to.equal('1');
  });

  it('refuses a transaction that exceeds a batch whole, but not such a pipeline', async () => {
    await wire.call('set', 'large', MEBIBYTE.repeat(5));
    const copies = [1, 2, 3, 4, 5].map((index) => [
      'eval',
      `return redis.call('set', 'copy${index}', redis.call('get', 'large'))`,
      '0',
    ]);
    expect((await wire.pipeline([['multi'], ...copies, ['exec']])).at(-1)).to.contain(
      '-ERR nothing was written',
    );
    expect(await wire.call('exists', 'copy1')).to.equal(':0');
    expect((await wire.pipeline(copies)).join('')).to.equal('+OK\r\n'.repeat(5));
  });

  it('answers RESTORE with the way to move keys', async () => {
    expect(await wire.call('RESTORE', 'k', '0', 'x')).to.match(/^-ERR unknown command 'restore'.* --follow/);
  });

  it('names a command that it lacks, and logs it once', async () => {
    for (const key of ['a', 'b']) {
      expect(await wire.call('GEOPOS', key, 'v')).to.match(/^-ERR unknown command 'geopos'/);
    }
    expect(await wire.call('eval', "return redis.call('geodist', 'z', 1, 1)", '0')).to.contain(
      'unknown command',
    );
    await eventually(async () => gateway.server.output.includes("'geodist'"));
    expect(gateway.server.output.match(/'geopos'/g)).to.have.length(1);
  });

  for (const script of [
    'while true do end',
    'while true do pcall(function() while true do end end) end',
    "local text = 'x' while true do text = text .. text end",
  ]) {
    it(`ends the script "${script}" without its writes, and serves the others`, async () => {
      using other = new Wire(gateway.port);
      const endless = other.call('eval', `redis.call('set', KEYS[1], 1) ${script}`, '1', 'half');
      expect(await wire.call('eval', "return redis.call('exists', KEYS[1])", '1', 'half')).to.equal(':0');
      expect(await endless).to.contain('-ERR the script was ended, and nothing was written');
      expect(await other.call('eval', "return redis.call('exists', 'half')", '0')).to.equal(':0');
    });
  }

  it('runs the commands before a broken frame, and then closes the connection', async () => {
    using other = new Wire(gateway.port);
    other.socket.write('set before 1\r\n*1\r\n$99999999999\r\nset after 1\r\n');
    expect(await other.closed).to.match(/^\+OK\r\n-ERR Protocol error: invalid bulk length.*\r\n$/);
  });

  it('closes a connection that speaks HTTP, before its body runs', async () => {
    using other = new Wire(gateway.port);
    other.socket.write('PUT / HTTP/1.1\r\nHost: localhost\r\n\r\nset posted 1\r\n');
    expect(await other.closed).to.contain('not HTTP');
    expect(await wire.call('exists', 'posted')).to.equal(':0');
  });

  it('drops a client that never reads', async () => {
    await wire.call('set', 'large', MEBIBYTE);
    using other = new Wire(gateway.port);
    other.socket.pause().write('get large\r\n'.repeat(1_000));
    await eventually(async () => gateway.server.output.includes('its client has not read'));
    expect(await wire.call('ping')).to.equal('+PONG');
  });

  it('needs a password beyond loopback, and then runs nothing without it', async () => {
    expect(await outputOf(LAUNCHER, 'redis', '--host', '0.0.0.0').catch(String)).to.contain(
      'needs --password-file',
    );
    const file = join(cluster.directory, 'password');
    writeFileSync(file, '\uFEFFopen sesame\r\n', { mode: 0o600 });
    await using guarded = await spawnGateway([node], '--password-file', file);
    using other = new Wire(guarded.port);
    const replies = await other.pipeline([
      ['auth', 'wrong'],
      ['hello', '3'],
      ['incr', 'in'],
      ['incr', 'in'],
      ['auth', 'open sesame'],
      ['incr', 'in'],
    ]);
    expect(replies.map((reply) => reply.split(/\s/)[0]).join(' ')).to.equal(
      '-WRONGPASS -NOAUTH -NOAUTH -NOAUTH +OK :1',
    );
  });

  it('answers an unknown outcome with an error, and keeps the connection', async () => {
    await using impatient = await spawnGateway([node], '--timeout', '500ms');
    using other = new Wire(impatient.port);
    const id = await other.call('client', 'id');
    node.signal('SIGSTOP');
    try {
      expect(await other.call('get', 'key')).to.match(/^-ERR timeout/);
      expect(await other.call('incr', 'unknown')).to.match(/^-ERR outcome-unknown/);
      expect(await other.call('client', 'id')).to.equal(id);
    } finally {
      node.signal('SIGCONT');
    }
  });

  it('serves valkey-cli and valkey-benchmark', async function () {
    requires(this, 'valkey-server');
    const report = await outputOf(
      'valkey-benchmark',
      '-p',
      gateway.port,
      '-t',
      'set,get,incr,mset',
      '-n',
      500,
      '--csv',
    );
    expect(report.split('\n')).to.have.length(5);
    expect(await outputOf('valkey-cli', '-3', '-p', gateway.port, 'get', 'counter:__rand_int__')).to.equal(
      '500',
    );
  });

  it("keeps a Django site's sessions and cache", async function () {
    requires(this, 'django-admin');
    expect(await outputOf(djangoPython(), 'programs/django_site.py', gateway.port)).to.equal(
      '1/1 2/2 1/3 1/1',
    );
  });

  it("keeps PHP's sessions, and Laravel's locks and rate limits", async function () {
    requires(this, 'php');
    const visit = (): Promise<string> => outputOf('php', 'programs/page.php', gateway.port);
    expect([await visit(), await visit(), await visit()]).to.deep.equal([
      '1 locked served',
      '2 locked served',
      '3 locked limited',
    ]);
  });
});
