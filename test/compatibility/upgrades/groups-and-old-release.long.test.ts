/** Consumer groups need a format that older releases lack: see lib/redis/evaluator/README.md. */
import { spawnSync } from 'node:child_process';
import { join } from 'node:path';
import { expect } from 'chai';
import { shiplog } from '../../cli/shiplog-process.ts';
import { startLocalGateway } from '../../redis/local-gateway.ts';
import { Wire } from '../../redis/wire.ts';
import { type NodeProcess, TestCluster, eventually } from '../../support/cluster.ts';
import { freePort } from '../../support/free-port.ts';
import { type Release, checkOut, isInHistory } from '../../support/previous-version.ts';
import { RedisServer } from '../../support/redis-server.ts';
import { requires, skipNaming } from '../../support/requires.ts';
import { ServerProcess } from '../../support/server-process.ts';

/** It knows streams, but no consumer groups. */
const EARLIER: Release = { version: '0.33.0', commit: '13bfbd07' };
const LENGTHS = { small: 3, large: 1_000 };
const KEYS = Object.keys(LENGTHS);
const FILL = "for id = 1, ARGV[1] do redis.call('xadd', KEYS[1], id .. '-0', 'job', string.rep('x', 99)) end";

describe(`release ${EARLIER.version} and streams with consumer groups`, () => {
  let cluster: TestCluster | undefined;
  let node: NodeProcess;
  let program: string;
  let original: string[];

  before(async function () {
    requires(this, 'valkey-server');
    if (!isInHistory(EARLIER)) {
      skipNaming(this, `needs commit ${EARLIER.commit}, which a shallow clone lacks`);
    }
    cluster = await TestCluster.create();
    program = checkOut(EARLIER, join(cluster.directory, 'earlier'));
    node = await cluster.start('node');
    await send(
      Object.entries({ ...LENGTHS, deleted: 1_000 }).flatMap(([key, length]) => [
        ['eval', FILL, '1', key, String(length)],
        ['xgroup', 'create', key, 'workers', '0'],
        ['xreadgroup', 'group', 'workers', 'ann', 'count', String(length - 1), 'streams', key, '>'],
      ]),
    );
    original = await contentOf(KEYS);
  });
  after(() => cluster?.dispose());

  /** Each call has a new gateway of this release, so that no cache hides a missing page. */
  async function send(commands: readonly string[][], to = node): Promise<string[]> {
    await using gateway = await startLocalGateway([to]);
    using wire = new Wire(gateway.port);
    const replies = await wire.pipeline(commands);
    expect(replies.filter((reply) => reply.startsWith('-'))).to.deep.equal([]);
    return replies;
  }

  const contentOf = (keys: readonly string[], of = node): Promise<string[]> =>
    send(
      keys.map((key) => ['xinfo', 'stream', key, 'full', 'count', '0']),
      of,
    );

  const runEarlier = (args: readonly string[], input = '') =>
    spawnSync(program, [...args, '--url', node.url], {
      input,
      encoding: 'utf8',
      env: { ...process.env, VISUAL: 'sed -i s/ann/bob/' },
    });

  it('its gateway refuses to change them, and copies or renames them only whole', async () => {
    const port = await freePort();
    const server = await ServerProcess.start({
      command: [program, 'redis', '--port', String(port), '--url', node.url],
      isReady: (output) => output.includes('listens at'),
    });
    await using _ = { [Symbol.asyncDispose]: () => server.kill() };
    using wire = new Wire(port);
    for (const key of KEYS) {
      const changes = [
        ['xadd', key, '*', 'f', 'v'],
        ['xtrim', key, 'maxlen', '0'],
        ['xdel', key, '1-0'],
      ];
      for (const reply of await wire.pipeline(changes)) expect(reply).to.include('is damaged');
    }
    // A move has to decode a stream with pages, and takes any other as it is.
    for (const name of ['copy', 'rename']) {
      expect(await wire.call(name, 'large', 'moved')).to.include('is damaged');
    }
    expect(await wire.call('copy', 'small', 'copy')).to.equal(':1');
    expect(await wire.call('rename', 'copy', 'moved')).to.equal('+OK');
    expect(await contentOf([...KEYS, 'moved'])).to.deep.equal([...original, original[0]]);
  });

  it('its `edit`, `get | set` and `export` leave them as they are', async () => {
    for (const key of KEYS.map((name) => `redis/0/${name}`)) {
      expect(runEarlier(['edit', key]).status).not.to.equal(0);
      const { stdout } = runEarlier(['get', key]);
      expect(stdout).to.include('"groups"');
      runEarlier(['set', key, '-'], stdout);
    }
    await using valkey = await RedisServer.start([], 'valkey-server');
    expect(runEarlier(['export', valkey.url, '--prefix', 'redis/0/']).stderr).to.include('no valid stream');
    expect(await valkey.client.dbsize()).to.equal(0);
    expect(await contentOf(KEYS)).to.deep.equal(original);
  });

  it('the `get | set` of this release keeps them too', async () => {
    const { stdout } = await shiplog(['get', 'redis/0/large', '--url', node.url]);
    await shiplog(['set', 'redis/0/piped', '-', '--url', node.url], { stdin: stdout });
    expect(await contentOf(['piped'])).to.deep.equal([original[1]]);
  });

  it('its node keeps their pages, and sweeps those of a deleted one', async () => {
    await node.stop();
    const earlier = await cluster!.start('node', {}, program);
    expect((await earlier.status()).version).to.equal(EARLIER.version);
    const hasDeletedPages = async (): Promise<boolean> =>
      (await earlier.request('GET', '/keys?prefix=redis/0/deleted&pages=true')).body.includes('-page-');
    expect(await hasDeletedPages()).to.equal(true);
    await send([['del', 'deleted']], earlier);
    await eventually(async () => !(await hasDeletedPages()), 40_000);
    expect(await contentOf(KEYS, earlier)).to.deep.equal(original);
    await earlier.stop();
    expect((await shiplog(['verify', earlier.dataDirectory])).code).to.equal(0);
  }).timeout(90_000);

  it('its node makes `status --queues` ask for an upgrade, and plain `status` still works', async () => {
    const earlier = await cluster!.start('alone', {}, program);
    const refused = await shiplog(['status', earlier.url, '--queues']);
    expect(refused.code).not.to.equal(0);
    expect(refused.stderr).to.include('too old to describe its queues');
    expect((await shiplog(['status', earlier.url])).code).to.equal(0);
  });
});
