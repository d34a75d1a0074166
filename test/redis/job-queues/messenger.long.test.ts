import { execFile } from 'node:child_process';
import { promisify } from 'node:util';
import { expect } from 'chai';
import { shiplog } from '../../cli/shiplog-process.ts';
import { TestCluster, eventually } from '../../support/cluster.ts';
import { RedisServer } from '../../support/redis-server.ts';
import { requires } from '../../support/requires.ts';
import { spawnGateway } from '../gateway-process.ts';
import { Site } from './site.ts';

const PROGRAM = 'messenger_site.php';
const DELAYED = 'messages__queue';

/** Runs the program to its end, and returns the ids that it has printed. */
async function messenger(args: readonly (string | number)[], input = ''): Promise<string[]> {
  const options = { cwd: import.meta.dirname, timeout: 30_000 };
  const running = promisify(execFile)('php', [PROGRAM, ...args.map(String)], options);
  running.child.stdin!.end(input);
  return (await running).stdout.match(/(?<=^(?:sent|took|ran) ).*/gm) ?? [];
}

describe('Symfony Messenger', () => {
  let cluster: TestCluster | undefined;

  beforeEach(async function () {
    requires(this, 'php', 'valkey-server');
    cluster = await TestCluster.create();
  });
  afterEach(() => cluster?.dispose());

  it('moves from Valkey and back by the manual, with waiting, delayed and pending messages', async () => {
    const node = await cluster!.start('node');
    await using gateway = await spawnGateway([node]);
    await using valkey = await RedisServer.start([], 'valkey-server');
    const run = async (...args: string[]): Promise<void> => {
      const { code, stderr } = await shiplog([...args, '--url', node.url]);
      expect([code, /left out|without|changed/.test(stderr)], stderr).to.deep.equal([0, false]);
    };

    await messenger(['send', valkey.port], 'a 0\nb 0\nc 0\nd 0\ne 0\nsoon 1\nlate 3600\n');
    expect(await messenger(['drain', valkey.port, 'ann', 1])).to.deep.equal(['a']);
    expect(await messenger(['crash', valkey.port, 'ann'])).to.deep.equal(['b']);
    expect(await messenger(['crash', valkey.port, 'bob'])).to.deep.equal(['c']);
    await run('import', `${valkey.url}/0`, '--add-prefix', 'redis/0/', '--collections');

    expect(await messenger(['drain', gateway.port, 'ann', 4])).to.deep.equal(['b', 'd', 'e', 'soon']);
    await messenger(['send', gateway.port], 'f 0\ng 0\nlater 3600\n');
    expect(await messenger(['crash', gateway.port, 'eve'])).to.deep.equal(['f']);
    await valkey.client.flushdb();
    await run('export', `${valkey.url}/0`, '--prefix', 'redis/0/');

    expect(await messenger(['drain', valkey.port, 'bob', 1])).to.deep.equal(['c']);
    expect(await messenger(['drain', valkey.port, 'eve', 2])).to.deep.equal(['f', 'g']);
    // An hour passes for the delayed messages.
    for (const message of await valkey.client.zrange(DELAYED, 0, -1)) {
      await valkey.client.zincrby(DELAYED, -3_600_000, message);
    }
    expect(await messenger(['drain', valkey.port, 'ann', 2])).to.deep.equal(['late', 'later']);
    const [pendingCount] = await valkey.client.xpending('messages', 'symfony');
    expect([pendingCount, await valkey.client.xlen('messages')]).to.deep.equal([0, 0]);
  });

  it('runs each message once on three gateways, without an error, when the primary is killed', async () => {
    const nodes = await cluster!.startPair({ arbiter: `file://${cluster!.directory}/arbiter` });
    const [first, second] = nodes;
    await using one = await spawnGateway(nodes);
    await using two = await spawnGateway(nodes);
    await using three = await spawnGateway(nodes);
    await using site = new Site('Messenger', ['php', PROGRAM], [one.port, two.port, three.port]);
    await site.untilAtWork();
    await eventually(async () => (await second.status()).failover!.isPossible);
    await first.kill();
    await eventually(async () => (await second.status()).role === 'primary', 30_000);
    await site.untilAtWork();
    const { failedSends, repeatedJobs, refusals } = site;
    expect([failedSends, repeatedJobs, refusals]).to.deep.equal([[], [], []]);
  });
});
