/** Reads and watches on real nodes: a primary, its replica, and a chained replica behind a link that can stall. */
import { once } from 'node:events';
import { type AddressInfo, type Socket, connect as connectTcp, createServer } from 'node:net';
import { join } from 'node:path';
import { expect } from 'chai';
import { lastingWatch } from '../../lib/cli/connection/lasting-watch.ts';
import shiplogDriver from '../../lib/client/adapters/unstorage.ts';
import { type Client, type ConnectOptions, connect } from '../../lib/client/index.ts';
import { openReplica } from '../../lib/embedded/open-replica.ts';
import { shiplog, spawnShiplog } from '../cli/shiplog-process.ts';
import { rejectionOf } from '../env/rejection.ts';
import { startLocalGateway } from '../redis/local-gateway.ts';
import { Wire } from '../redis/wire.ts';
import { type NodeProcess, TestCluster, eventually, pause } from '../support/cluster.ts';

describe('a client of several real nodes', () => {
  let cluster: TestCluster;
  let primary: NodeProcess;
  let replica: NodeProcess;
  let chained: NodeProcess;
  /** The log reaches the chained replica this much later. */
  let lagMs = 0;
  /** The origin of each read of a key. */
  let readers: string[];
  const link = createServer((downstream) => {
    const upstream = connectTcp(Number(new URL(replica.url).port), '127.0.0.1');
    const pass = async (from: Socket, to: Socket, delayMs: () => number): Promise<void> => {
      for await (const chunk of from) {
        const arrivedMs = performance.now();
        while (performance.now() < arrivedMs + delayMs() && !to.destroyed) await pause(5);
        to.write(chunk);
      }
    };
    const cut = (): void => [downstream, upstream].forEach((socket) => socket.destroy());
    Promise.race([pass(downstream, upstream, () => 0), pass(upstream, downstream, () => lagMs)]).then(
      cut,
      cut,
    );
  });

  before(async () => {
    cluster = await TestCluster.create();
    [primary, replica] = await cluster.startPair();
    await once(link.listen(0, '127.0.0.1'), 'listening');
    const follow = `http://127.0.0.1:${(link.address() as AddressInfo).port}`;
    chained = await cluster.start('chained', { follow });
  });
  beforeEach(async () => {
    [lagMs, readers] = [0, []];
    await eventually(async () => (await replica.request('GET', '/readyz?step')).status === 200);
    // If the replica's restart has taken over 3 s, the chained replica has left the link for a while.
    await eventually(async () => (await chained.status()).upstream!.url !== primary.url, 60_000);
    await primary.set('key', 'old');
    await chained.caughtUpWith(primary);
  });
  after(async () => {
    await cluster.dispose();
    link.close();
  });

  function clientOf(nodes: readonly NodeProcess[], options: ConnectOptions = {}): Client {
    const noting: ConnectOptions['fetch'] = (url, init) => {
      if (url.includes('/get/')) readers.push(new URL(url).origin);
      return fetch(url, init);
    };
    return connect(urlsOf(nodes), { ...options, fetch: noting });
  }

  function urlsOf(nodes: readonly NodeProcess[]): string[] {
    return nodes.map(({ url }) => url);
  }

  /** Reads 30 times, and returns whether each node got about a third. */
  async function isSpread(read: () => Promise<unknown>): Promise<boolean> {
    readers = [];
    for (let count = 0; count < 30; count += 1) await read();
    const counts = cluster.nodes.map(({ url }) => readers.filter((reader) => reader === url).length);
    return counts.every((count) => count >= 9 && count <= 11);
  }

  it('returns to a chained replica at the first URL after its restart', async () => {
    const db = clientOf([chained, primary]);
    await chained.kill();
    await db.get('key');
    await chained.restart();
    await eventually(async () => (await db.get('key')) === 'old' && readers.at(-1) === chained.url, 10_000);
    expect((await chained.status()).inStep).to.equal(false);
  });

  it('spreads reads in thirds, again within 10 s of a restart', async () => {
    const db = clientOf(cluster.nodes, { readFrom: 'all' });
    await eventually(() => isSpread(() => db.get('key')), 10_000);
    for (const node of [chained, replica, primary]) {
      await node.kill();
      await isSpread(() => db.get('key', { read: 'any' }));
      await node.restart();
      await eventually(() => isSpread(() => db.get('key')), 10_000);
    }
  });

  for (const read of ['any', '1h', 'current']) {
    it(`never reads back in time at the level ${read}, although one node lags`, async () => {
      const db = clientOf(cluster.nodes, { readFrom: 'all', read });
      await eventually(() => isSpread(() => db.get('key')), 10_000);
      [lagMs, readers] = [100, []];
      const seen: number[] = [];
      for (let count = 1; count <= 15; count += 1) {
        await primary.set('count', String(count));
        // The second of these reads goes to another node, which may not have the write yet.
        seen.push(Number((await db.get('count')) ?? 0), Number((await db.get('count')) ?? 0));
      }
      await primary.delete('count');
      expect(seen).to.deep.equal(seen.toSorted((one, other) => one - other));
      expect(readers).to.include(chained.url);
    });
  }

  it('gives each call and each command its level on a node that is stalled', async () => {
    const db = clientOf([chained], { read: 'any', timeout: '500ms' });
    expect(await db.get('key', { read: '1h' })).to.equal('old');
    lagMs = Infinity;
    await primary.set('key', 'new');
    const calls = [undefined, '1h', 'current', '1ms'].map((read) =>
      db.get('key', { read }).catch(() => 'fails'),
    );
    expect(await Promise.all(calls)).to.deep.equal(['old', 'old', 'fails', 'fails']);
    const get = (...flags: string[]) => shiplog(['get', 'key', '--url', chained.url, ...flags]);
    expect((await get('--read', '1h')).stdout).to.match(/^old/);
    expect((await get('--allow-stale')).stdout).to.match(/^old/);
    expect((await get('--read', '1ms')).code).to.equal(75);
    expect((await get('--read', '2')).stderr).to.include('a duration like 2s');
    const save = (level: string) =>
      shiplog(['snapshot', 'save', chained.url, join(cluster.directory, `backup-${level}`), '--read', level]);
    expect([(await save('1h')).code, (await save('1ms')).code]).to.deep.equal([0, 75]);
  });

  it("honours a call's level in an embedded replica", async () => {
    const follow = `http://127.0.0.1:${(link.address() as AddressInfo).port}`;
    const dataDir = join(cluster.directory, 'embedded');
    await using local = await openReplica({ follow, dataDir, readDefault: 'any', timeout: '10s' });
    expect(await local.get('key', { read: 'current' })).to.equal('old');
    lagMs = Infinity;
    await primary.set('key', 'new');
    expect([await local.get('key'), await local.get('key', { read: '1h' })]).to.deep.equal(['old', 'old']);
    await rejectionOf(local.get('key', { read: 'current', timeout: '300ms' }));
    lagMs = 0;
    expect(await local.get('key', { read: 'current' })).to.equal('new');
  });

  it("keeps a gateway's reads and transactions right with spread reads", async () => {
    await using spreading = await startLocalGateway(cluster.nodes, { readFrom: 'all' });
    await using other = await startLocalGateway([primary]);
    using reader = new Wire(spreading.port);
    using writer = new Wire(other.port);
    const requestCountOf = async (node: NodeProcess): Promise<number> => {
      const { body } = await node.request('GET', '/metrics');
      return Number(/^shiplog_http_requests_total\{.*path="fast".*\} (\d+)$/m.exec(body)![1]);
    };
    const before = await Promise.all(cluster.nodes.map(requestCountOf));
    lagMs = 30;
    for (let round = 1; round <= 20; round += 1) {
      await writer.call('set', 'count', String(round));
      for (let read = 0; read < 6; read += 1) {
        expect(await reader.call('get', 'count')).to.match(new RegExp(` ${round}$`));
      }
      const isRaced = round % 2 === 0;
      await reader.call('watch', 'count', `missing-${round}`);
      if (isRaced) await writer.call('set', round % 4 === 0 ? 'count' : `missing-${round}`, 'raced');
      const body = round % 3 === 0 ? ['get', 'count'] : ['incr', 'commits'];
      const [, , result] = await reader.pipeline([['multi'], body, ['exec']]);
      expect(result === '*-1\r\n', `round ${round}`).to.equal(isRaced);
    }
    for (const [index, node] of cluster.nodes.entries()) {
      expect((await requestCountOf(node)) - before[index]!).to.be.above(15);
    }
  });

  it('moves all kinds of watches from a stalled node, and brings them back after an outage of all nodes', async () => {
    const nodes = [chained, primary];
    const urls = urlsOf(nodes);
    const heard = { lasting: '', command: '', adapter: '', gateway: '' };
    const end = new AbortController();
    let outageCount = 0;
    const options = { key: 'key', initial: true, signal: end.signal };
    const watching = (async () => {
      const changes = lastingWatch(connect(urls, { timeout: '1s' }), options, () => (outageCount += 1));
      for await (const { value } of changes) heard.lasting += `${Buffer.from(value!).toString()} `;
    })().catch(() => {});
    const flags = ['--key', 'key', '--initial', '--exec', 'cat; printf " "', '--url', urls.join()];
    const command = spawnShiplog(['watch', ...flags]);
    command.stdout.on('data', (chunk) => (heard.command += String(chunk)));
    const driver = shiplogDriver({ urls, timeout: '1s', prefix: 'site/', onError: () => {} });
    await using gateway = await startLocalGateway(nodes, { timeoutMs: 2_000 });
    await using other = await startLocalGateway([primary]);
    using subscriber = new Wire(gateway.port);
    using publisher = new Wire(other.port);
    try {
      await driver.watch!((_event, key) => (heard.adapter += `${key} `));
      await subscriber.call('subscribe', 'news');
      subscriber.socket.on('data', (text: string) => (heard.gateway += text));
      await eventually(() => heard.lasting === 'old ' && heard.command === 'old ');
      const announce = async (word: string): Promise<void> => {
        await primary.set('key', word);
        await primary.set(`site/${word}`, '');
        await eventually(async () => (await publisher.call('publish', 'news', word)).startsWith(':'));
        await eventually(() => Object.values(heard).every((text) => text.includes(word))).catch(() =>
          expect.fail(`not all have heard ${word}: ${JSON.stringify(heard)}`),
        );
      };
      lagMs = Infinity;
      await announce('moved');
      await Promise.all(cluster.nodes.map((node) => node.kill()));
      lagMs = 0;
      await eventually(() => outageCount >= 4);
      await Promise.all(cluster.nodes.map((node) => node.restart()));
      await announce('back');
      expect(heard).to.include({
        lasting: 'old moved back ',
        command: 'old moved back ',
        adapter: 'moved back ',
      });
    } finally {
      end.abort();
      command.kill();
      await Promise.all([watching, driver.dispose!()]);
    }
  });
});

// Only a cluster with an arbiter grants cache leases.
describe('a gateway that spreads its reads over a pair with an arbiter', () => {
  let cluster: TestCluster;
  before(async () => (cluster = await TestCluster.create()));
  after(() => cluster.dispose());

  it('serves no old value from its near cache', async () => {
    const nodes = await cluster.startPair({ arbiter: `file://${cluster.directory}/arbiter` });
    await using spreading = await startLocalGateway(nodes, { readFrom: 'all' });
    await using other = await startLocalGateway(nodes);
    using reader = new Wire(spreading.port);
    using writer = new Wire(other.port);
    const hitCount = (): number => spreading.gateway.figures().nearCache.hits;
    for (let round = 1; round <= 9; round += 1) {
      await writer.call('set', 'count', String(round));
      const wantedCount = hitCount() + 3;
      await eventually(async () => {
        expect(await reader.call('get', 'count')).to.equal(`$1 ${round}`);
        return hitCount() >= wantedCount;
      });
    }
  });
});
