import { expect } from 'chai';
import { type Client, type ConnectOptions, PositionLost, connect } from '../../lib/client/index.ts';
import { rejectionOf } from '../env/rejection.ts';
import { silent } from './fake-fetch.ts';

interface FakeNode {
  readonly clusterId: string | undefined;
  readonly position: string;
  readonly allowedFormats?: readonly string[];
}

const SHORT = { timeout: '40ms' };

describe('a client whose cluster changes', () => {
  let nodes: Record<string, FakeNode | undefined>;
  /** The position that the last read has asked for. */
  let min: string | null;

  /** Like a real node, a fake one lets a read wait for an epoch that it does not know. */
  const fetch: ConnectOptions['fetch'] = async (url, init) => {
    const { hostname, pathname } = new URL(url);
    const node = nodes[hostname];
    if (node === undefined) throw new TypeError('fetch failed', { cause: { code: 'ECONNREFUSED' } });
    if (pathname === '/mget') return Response.json(node);
    if (pathname.startsWith('/get/')) {
      min = new Headers(init.headers).get('shiplog-min-position');
      const isKnown = min === null || min.split('-')[0] === node.position.split('-')[0];
      if (!isKnown && parseInt(min!, 10) >= parseInt(node.position, 10)) return silent(url, init);
    }
    return new Response(node.clusterId, { headers: { 'shiplog-position': node.position } });
  };

  /** Returns a client that has read from the cluster `old`, and has had the time to learn its id. */
  async function clientAt(position: string, urls = ['http://a']): Promise<Client> {
    nodes = { a: { clusterId: 'old', position, allowedFormats: ['pages'] } };
    const db = connect(urls, { fetch });
    await db.get('k');
    await db.allowsFormat('pages');
    return db;
  }

  async function expectToKeepPosition(db: Client): Promise<void> {
    const { position } = db;
    for (let round = 0; round < 2; round += 1) {
      expect(await rejectionOf(db.get('k', SHORT))).to.include({ code: 'timeout' });
    }
    expect(db.position).to.equal(position);
  }

  for (const position of ['1.aaaa-50', '3.aaaa-50']) {
    it(`reports the loss of ${position} once, and then reads what it has written to the new cluster`, async () => {
      const db = await clientAt(position);
      nodes = { a: { clusterId: 'new', position: '1.bbbb-2' } };
      await db.set('k', 'v');
      expect(await rejectionOf(db.get('k'))).to.be.instanceOf(PositionLost);
      expect([await db.get('k'), min]).to.deep.equal(['new', '1.bbbb-2']);
      expect(await db.allowsFormat('pages')).to.equal(false);
    });
  }

  it('recovers if it only reads, with a short timeout', async () => {
    const db = await clientAt('3.aaaa-50');
    nodes = { a: { clusterId: 'new', position: '3.bbbb-900' } };
    expect(await rejectionOf(db.get('k', SHORT))).to.include({ code: 'timeout' });
    expect(await rejectionOf(db.get('k'))).to.be.instanceOf(PositionLost);
    expect(await db.get('k')).to.equal('new');
  });

  it('recovers within the first read that has the time (slow)', async () => {
    const db = await clientAt('1.aaaa-50');
    nodes = { a: { clusterId: 'new', position: '1.bbbb-2' } };
    expect(await rejectionOf(db.get('k'))).to.be.instanceOf(PositionLost);
  });

  it('forgets the facts and the position when it gets the URLs of another cluster', async () => {
    const db = await clientAt('3.aaaa-50');
    nodes['b'] = { clusterId: 'new', position: '1.bbbb-2' };
    db.reconfigure('http://b', {});
    expect(await db.allowsFormat('pages')).to.equal(false);
    expect(await rejectionOf(db.get('k'))).to.be.instanceOf(PositionLost);
    expect(await db.get('k')).to.equal('new');
  });

  for (const [title, node] of Object.entries({
    'has missed a promotion': { clusterId: 'old', position: '2.cccc-40' },
    'is a rival primary of the same cluster': { clusterId: 'old', position: '3.cccc-40' },
    'does not tell its cluster': { clusterId: undefined, position: '2.cccc-40' },
  })) {
    it(`keeps its position at a node that ${title}`, async () => {
      const db = await clientAt('3.aaaa-50');
      nodes = { a: node };
      await db.set('k', 'v');
      await expectToKeepPosition(db);
    });
  }

  it('keeps its position while its own node is down, and another URL is foreign by mistake', async () => {
    const db = await clientAt('1.aaaa-50', ['http://a', 'http://b']);
    nodes = { b: { clusterId: 'other', position: '1.bbbb-2' } };
    await expectToKeepPosition(db);
  });

  it('keeps a position that a restored cluster has', async () => {
    const db = await clientAt('3.aaaa-50');
    nodes['b'] = { clusterId: 'restored', position: '1003.bbbb-51' };
    db.reconfigure('http://b', {});
    expect([await db.get('k'), min]).to.deep.equal(['restored', '3.aaaa-50']);
  });
});
