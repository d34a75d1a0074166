import { expect } from 'chai';
import { join } from 'node:path';

import { connect } from '../../../lib/client/index.ts';
import { type NodeProcess, TestCluster, eventually } from '../../support/cluster.ts';
import { freePort } from '../../support/free-port.ts';
import { requires } from '../../support/requires.ts';
import { HaproxyProcess, withPorts } from './haproxy-process.ts';

const CONFIG = join(import.meta.dirname, '../../../config/haproxy-clusters.cfg');

type Pair = readonly [primary: NodeProcess, replica: NodeProcess];

describe('HAProxy with config/haproxy-clusters.cfg', function () {
  const clusters: TestCluster[] = [];
  let shop: Pair;
  let sessions: Pair;
  let haproxy: HaproxyProcess;
  let shopUrl: string;
  let sessionsUrl: string;

  before(async function () {
    requires(this, 'haproxy');
    shop = await startPair();
    sessions = await startPair();
    const [port, shopPort, sessionsPort] = [await freePort(), await freePort(), await freePort()];
    shopUrl = `http://127.0.0.1:${shopPort}`;
    sessionsUrl = `http://127.0.0.1:${sessionsPort}`;
    haproxy = await HaproxyProcess.launch({
      directory: clusters[0]!.directory,
      config: withPorts(CONFIG, {
        '127.0.0.1:4400': port,
        '127.0.0.1:4401': shopPort,
        '127.0.0.1:4402': sessionsPort,
        '127.0.0.1:4455': shop[0].port,
        '127.0.0.1:4466': shop[1].port,
        '127.0.0.1:5455': sessions[0].port,
        '127.0.0.1:5466': sessions[1].port,
      }),
      port,
      backends: ['shop_primary', 'shop_replicas', 'sessions_primary', 'sessions_replicas'],
    });
  });

  after(async () => {
    await haproxy?.stop();
    for (const cluster of clusters) await cluster.dispose();
  });

  it('stores each key only in the cluster of its prefix, however the key is encoded', async () => {
    for (const path of ['order/1', 'cart%2F1', '%73ession/1', 'session/order/1']) {
      expect(await ask('POST', `/set/${path}`, 'value')).to.deep.equal([200, 'OK']);
      await untilReplicated();
      expect(await ask('GET', `/get/${path}`)).to.deep.equal([200, 'value']);
    }
    expect(await keysOf(shop)).to.deep.equal(['cart/1', 'order/1']);
    expect(await keysOf(sessions)).to.deep.equal(['session/1', 'session/order/1']);
  });

  it('routes increments, touches and deletes by their key', async () => {
    expect(await ask('POST', '/incr/session/count')).to.deep.equal([200, '1']);
    expect(await sessions[0].get('session/count')).to.equal('1');
    expect(await ask('POST', '/touch/session/count?ttl=1h')).to.deep.equal([200, 'OK']);
    expect(await ask('DELETE', '/del/session/count')).to.deep.equal([200, 'OK']);
    expect(await sessions[0].get('session/count')).to.equal(undefined);
  });

  it('lists, exports and deletes the keys of a prefix within one cluster', async () => {
    await sessions[0].set('session/old/1', 'value');
    await untilReplicated();
    expect(await ask('GET', '/keys?limit=5&prefix=session%2Fold')).to.deep.equal([200, 'session/old/1\n']);
    expect((await ask('GET', '/export?prefix=session/old'))[1]).to.contain('"key":"session/old/1"');
    expect((await ask('DELETE', '/keys?prefix=session/old'))[1]).to.contain('"deleted":1');
  });

  for (const [method, target, body] of [
    ['POST', '/set/user/1', 'value'],
    ['POST', '/set/order%252F1', 'value'],
    ['GET', '/keys'],
    ['GET', '/keys?prefix=sess'],
    ['GET', '/keys?from=a;prefix=order/'],
    ['DELETE', '/keys?all=yes'],
    ['GET', '/export'],
    ['GET', '/watch?prefix=order/&prefix=session/&wait=1ms'],
    ['POST', '/mget', '{"keys":["order/1"]}'],
    ['POST', '/batch', '{"operations":[{"del":"order/1"}]}'],
    ['POST', '/borrow', '{}'],
    ['POST', '/redis', '{}'],
    ['POST', '/import', '{"del":"order/1"}'],
  ] as const) {
    it(`refuses ${method} ${target} at the shared address`, async () => {
      const [status, text] = await ask(method, target, body);
      expect(status).to.equal(400);
      expect(JSON.parse(text)).to.include({ title: 'The proxy can not choose a cluster' });
    });
  }

  it('passes no call for operators, at any address', async () => {
    for (const url of [haproxy.url, shopUrl, sessionsUrl]) {
      expect((await fetch(`${url}/status`)).status).to.equal(404);
    }
  });

  it("serves the client's batches, reads and watches at a cluster's own address", async () => {
    const db = connect(shopUrl);
    const { position: after } = await db.set('order/2', 'new');
    await Promise.all([db.set('order/2', 'paid'), db.set('cart/2', 'empty')]);
    expect(await Promise.all([db.get('order/2'), db.get('cart/2')])).to.deep.equal(['paid', 'empty']);
    const watch = await fetch(`${shopUrl}/watch?prefix=order/&after=${after}&limit=1`);
    expect(await watch.text()).to.contain('"value":"paid"');
    expect(await connect(sessionsUrl).get('order/2')).to.equal(undefined);
  });

  for (const [what, route] of [
    ['poll for its near cache', '/borrow'],
    ['transactions', '/redis'],
  ] as const) {
    it(`passes a gateway's ${what} at a cluster's own address`, async () => {
      const viaProxy = await fetch(shopUrl + route, { method: 'POST', body: '{}' });
      const direct = await shop[0].request('POST', route, { body: '{}' });
      expect([viaProxy.status, await viaProxy.text()]).to.deep.equal([direct.status, direct.body]);
    });
  }

  it('lets a replica answer reads', async () => {
    await shop[0].set('order/3', 'value');
    await untilReplicated();
    const replicaReads = async (): Promise<number> =>
      (await haproxy.countsOf('shop_replicas'))['node2']!.succeeded;
    const before = await replicaReads();
    await eventually(async () => {
      expect(await ask('GET', '/get/order/3')).to.deep.equal([200, 'value']);
      return (await replicaReads()) > before;
    });
  });

  it('gets an error for a position of another cluster', async () => {
    const { position } = await connect(shopUrl).set('order/4', 'value');
    const [status, text] = await ask('GET', `/get/session/4?min=${position}&wait=100ms`);
    expect(status).to.be.oneOf([410, 503]);
    expect(JSON.parse(text).code).to.be.oneOf(['position-lost', 'position-not-reached']);
  });

  // This test comes last, because it kills a node that the others use.
  it("serves one cluster while the other has no primary, and finds the other's new primary", async () => {
    await sessions[0].set('session/5', 'before');
    await sessions[1].caughtUpWith(sessions[0]);
    await sessions[0].kill();
    expect((await ask('POST', '/set/session/5', 'refused'))[0]).to.be.oneOf([502, 503]);
    expect(await ask('POST', '/set/order/5', 'value')).to.deep.equal([200, 'OK']);

    await eventually(() => sessions[1].promote());
    await eventually(async () => (await ask('POST', '/set/session/6', 'after'))[0] === 200);
    expect(await ask('GET', '/get/session/5')).to.deep.equal([200, 'before']);
  });

  async function startPair(): Promise<Pair> {
    const cluster = await TestCluster.create();
    clusters.push(cluster);
    return await cluster.startPair();
  }

  /** HAProxy needs a moment to notice a replica that has fallen out of step. */
  async function untilReplicated(): Promise<void> {
    for (const [primary, replica] of [shop, sessions]) await replica.caughtUpWith(primary);
  }

  /** Sends a request to the shared address. */
  async function ask(method: string, target: string, body?: string): Promise<[status: number, text: string]> {
    const response = await fetch(`${haproxy.url}${target}`, { method, body: body ?? null });
    return [response.status, await response.text()];
  }
});

async function keysOf([primary]: Pair): Promise<readonly string[]> {
  return (await primary.request('GET', '/keys')).body.trim().split('\n');
}
