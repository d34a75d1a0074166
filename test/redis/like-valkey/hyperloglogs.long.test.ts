import { expect } from 'chai';
import { shiplog } from '../../cli/shiplog-process.ts';
import { type NodeProcess, TestCluster } from '../../support/cluster.ts';
import { RedisServer } from '../../support/redis-server.ts';
import { requires } from '../../support/requires.ts';
import { startLocalGateway } from '../local-gateway.ts';
import { Wire } from '../wire.ts';

/** A HyperLogLog turns dense at about 1,700 elements. */
const SIZES = [0, 10, 1_500, 3_000, 60_000];
const KEYS = SIZES.map((size) => `of ${size}`);

describe('a HyperLogLog', () => {
  const resources = new AsyncDisposableStack();
  let node: NodeProcess;
  let redis: RedisServer;
  let own: Wire;
  let valkey: Wire;

  before(async function () {
    requires(this, 'valkey-server');
    const cluster = resources.adopt(await TestCluster.create(), (created) => created.dispose());
    node = await cluster.start('node');
    redis = resources.use(await RedisServer.start([], 'valkey-server'));
    own = resources.use(new Wire(resources.use(await startLocalGateway([node])).port));
    valkey = resources.use(new Wire(redis.port));
  });
  beforeEach(() => expectSameReplies([['flushall']]));
  after(() => resources.disposeAsync());

  async function expectSameReplies(commands: readonly string[][]): Promise<void> {
    expect(await own.pipeline(commands)).to.deep.equal(await valkey.pipeline(commands));
  }

  async function transfer(...args: string[]): Promise<void> {
    const { code, stderr } = await shiplog([...args, '--url', node.url]);
    expect(code, stderr).to.equal(0);
  }

  async function expectToGoOnCounting(): Promise<void> {
    const counts = KEYS.map((key) => ['pfcount', key]);
    await expectSameReplies([
      ...counts,
      ...SIZES.map((size, index) => ['pfadd', KEYS[index]!, ...elements(size - 5, size + 500)]),
      // The first 16 bytes hold Valkey's cached count.
      ...KEYS.map((key) => ['getrange', key, '16', '-1']),
      ...counts,
      ['pfcount', ...KEYS],
      ...KEYS.flatMap((key) => [
        ['pfmerge', 'all', key],
        ['get', 'all'],
      ]),
      ['pfcount', 'all'],
    ]);
  }

  it('goes on counting after an import from Valkey', async () => {
    await fill(valkey);
    // These values arrive with a cached count, and the others with a stale one.
    await valkey.pipeline([KEYS[1]!, KEYS[3]!].map((key) => ['pfcount', key]));
    await transfer('import', redis.url, '--collections', '--add-prefix', 'redis/0/');
    await expectToGoOnCounting();
  });

  it('goes on counting in Valkey after an export', async () => {
    await fill(own);
    await transfer('export', redis.url, '--prefix', 'redis/0/');
    await expectToGoOnCounting();
  });

  it('is counted without a write', async () => {
    await own.call('pfadd', 'key', 'a', 'b');
    const { visible } = (await node.status()).positions;
    expect(await own.call('pfcount', 'key')).to.equal(':2');
    expect((await node.status()).positions.visible).to.equal(visible);
  });
});

async function fill(wire: Wire): Promise<void> {
  await wire.pipeline(SIZES.map((size, index) => ['pfadd', KEYS[index]!].concat(elements(0, size))));
}

/** The elements have all lengths around the 8 bytes that the hash takes at once. */
function elements(from: number, before: number): string[] {
  return Array.from({ length: before - from }, (_, index) =>
    String(from + index).padEnd((from + index) % 25, '\xe9'),
  );
}
