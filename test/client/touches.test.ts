import { expect } from 'chai';
import { MIB } from '../../lib/base/limits.ts';
import { type Client, PreconditionFailed, connect } from '../../lib/client/index.ts';
import { type NodeProcess, TestCluster } from '../support/cluster.ts';
import type { Fetch } from './fake-fetch.ts';

describe('the touches of the client', () => {
  let cluster: TestCluster;
  let node: NodeProcess;
  let db: Client;
  /** The route of each write. A retry, as after a slow sync, is not listed again. */
  let routes: string[];
  let send: Fetch;

  /** Stores keys without an expiry, and returns the keys. */
  async function stored(prefix: string, count: number, value = 'v'): Promise<string[]> {
    const keys = Array.from({ length: count }, (_, index) => `${prefix}/${index}`);
    const writer = connect(node.url);
    await Promise.all(keys.map((key) => writer.set(key, value)));
    return keys;
  }

  function touchAll(keys: readonly string[]): Promise<boolean[]> {
    return Promise.all(keys.map((key) => db.touch(key, '1h')));
  }

  async function expectExpiring(keys: readonly string[]): Promise<void> {
    const entries = await Promise.all(keys.map((key) => db.entry(key)));
    for (const entry of entries) expect(entry).to.have.property('expires');
  }

  before(async () => {
    cluster = await TestCluster.create();
    node = await cluster.start('primary');
  });
  beforeEach(() => {
    routes = [];
    send = fetch;
    const seenKeys = new Set<string>();
    db = connect(node.url, {
      fetch: (url, init) => {
        const idempotencyKey = new Headers(init.headers).get('idempotency-key');
        if (idempotencyKey !== null && !seenKeys.has(idempotencyKey)) {
          seenKeys.add(idempotencyKey);
          routes.push(new URL(url).pathname.split('/')[1]!);
        }
        return send(url, init);
      },
    });
  });
  after(() => cluster.dispose());

  it('share a request, and each tells whether its key exists', async () => {
    const keys = await stored('shared', 500);
    expect(await touchAll(['missing', ...keys])).to.deep.equal([false, ...keys.map(() => true)]);
    expect(routes).to.deep.equal(['batch']);
    await expectExpiring(keys);
    expect([await db.get(keys[0]!), await db.get('missing')]).to.deep.equal(['v', undefined]);
  });

  it('are sent once if they are identical and of one turn', async () => {
    const [key] = await stored('identical', 1);
    expect(await touchAll([key!, key!, key!])).to.deep.equal([true, true, true]);
    await db.touch(key!, '1h');
    expect(routes).to.deep.equal(['touch', 'touch']);
  });

  it('fail alone with a wrong ttl or a condition that does not hold', async () => {
    const keys = await stored('alone', 4);
    const [wrong, refused, rest] = await Promise.all([
      db.touch(keys[0]!, 'soon').catch((error: unknown) => error),
      db.touch(keys[1]!, '1h', { ifPosition: '1.aaaa-1' }).catch((error: unknown) => error),
      touchAll(keys.slice(2)),
    ]);
    expect(wrong).to.include({ code: 'bad-request' });
    expect(refused).to.be.instanceOf(PreconditionFailed);
    expect(rest).to.deep.equal([true, true]);
    routes = [];
    await touchAll(keys);
    expect(routes).to.deep.equal(['batch']);
  });

  it('are split if their values are too large for one batch', async () => {
    const keys = await stored('large', 6, 'x'.repeat(4.5 * MIB));
    expect(await touchAll(keys)).to.deep.equal(keys.map(() => true));
    expect(routes).to.deep.equal(['batch', 'batch', 'batch']);
    await expectExpiring(keys);
  });

  it('give the first results after a lost response', async () => {
    const [key] = await stored('lost', 1);
    send = async (url, init) => {
      send = fetch;
      await (await fetch(url, init)).text();
      await connect(node.url).batch([{ del: key! }, { set: 'lost/later', value: 'v' }]);
      throw new TypeError('fetch failed');
    };
    expect(await touchAll([key!, 'lost/later'])).to.deep.equal([true, false]);
    expect(await db.get('lost/later')).to.equal('v');
    expect(routes).to.deep.equal(['batch']);
  });

  it('can be operations of a batch', async () => {
    const { results } = await db.batch([
      { set: 'mixed', value: 'v' },
      { touch: 'mixed', ttl: '1h' },
      { touch: 'missing', ttl: '1h' },
    ]);
    expect(results.map(({ outcome }) => outcome)).to.deep.equal(['written', 'written', 'absent']);
    await expectExpiring(['mixed']);
  });
});
