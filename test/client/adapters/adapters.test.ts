/**
 * What express-session and unstorage ask of a store; they publish no suites. Those of Keyv and abstract-level
 * run in suites.long.test.ts.
 */
import { once } from 'node:events';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { promisify } from 'node:util';
import { expect } from 'chai';
import session, { type Session, type SessionData } from 'express-session';
import { createStorage, restoreSnapshot, snapshot } from 'unstorage';
import { KeyvShiplog } from '../../../lib/client/adapters/keyv.ts';
import { ShiplogLevel } from '../../../lib/client/adapters/level.ts';
import { ShiplogStore } from '../../../lib/client/adapters/session.ts';
import shiplogDriver from '../../../lib/client/adapters/unstorage.ts';
import { type Client, connect } from '../../../lib/client/index.ts';
import { rejectionOf } from '../../env/rejection.ts';
import { TestCluster } from '../../support/cluster.ts';

const HOUR_MS = 3_600_000;

describe('the adapter', () => {
  let cluster: TestCluster;
  let urls: readonly string[];
  let db: Client;
  before(async () => {
    cluster = await TestCluster.create();
    urls = (await cluster.startPair()).map(({ url }) => url).toReversed();
    db = connect(urls[1]!);
  });
  beforeEach(async () => {
    await db.clear({ all: true });
    await db.set('foreign', 'stays');
  });
  afterEach(async () => void expect(await db.get('foreign')).to.equal('stays'));
  after(() => cluster.dispose());

  const hoursLeft = async (key: string): Promise<number> =>
    Math.round((Date.parse((await db.entry(key))!.expires!) - Date.now()) / HOUR_MS);

  describe('for express-session', () => {
    const lasting = (hours: number | undefined, more = {}): SessionData => ({
      cookie: {
        originalMaxAge: null,
        ...(hours !== undefined && { expires: new Date(Date.now() + hours * HOUR_MS) }),
      },
      ...more,
    });
    const call = (
      name: 'get' | 'set' | 'touch' | 'destroy' | 'all' | 'length' | 'clear',
      ...values: readonly unknown[]
    ): Promise<unknown> => {
      const store = new ShiplogStore(db);
      return promisify(store[name].bind(store) as (...values: readonly unknown[]) => void)(...(values as []));
    };

    it('gets, sets, lists, counts, destroys and clears', async () => {
      for (const id of ['a', 'b']) await call('set', id, lasting(undefined, { user: id }));
      expect(await call('get', 'a')).to.deep.equal(lasting(undefined, { user: 'a' }));
      expect(await call('length')).to.equal(2);
      for (const id of ['a', 'none']) await call('destroy', id);
      expect(await call('get', 'a')).to.equal(null);
      expect(await call('all')).to.deep.equal([lasting(undefined, { user: 'b', id: 'b' })]);
      await call('clear');
      expect(await call('length')).to.equal(0);
    });

    it('lets a session live as long as its cookie, and touches neither its value nor one that is gone', async () => {
      await call('set', 'a', lasting(undefined, { user: 'ann' }));
      expect(await hoursLeft('session/a')).to.equal(24);
      await call('touch', 'a', lasting(2));
      expect(await hoursLeft('session/a')).to.equal(2);
      expect(await call('get', 'a')).to.include({ user: 'ann' });
      await call('set', 'a', lasting(-1));
      await call('touch', 'a', lasting(2));
      expect(await call('get', 'a')).to.equal(null);
    });

    it('keeps a session that is saved after touches have extended it', async () => {
      await db.set('session/a', JSON.stringify(lasting(-1)));
      await call('touch', 'a', lasting(2));
      await call('set', 'a', await call('get', 'a'));
      expect(await hoursLeft('session/a')).to.equal(2);
    });

    it('passes errors to the callback', async () => {
      await db.set('session/broken', '{');
      expect(await rejectionOf(call('get', 'broken'))).to.be.instanceOf(SyntaxError);
    });

    it('keeps a session behind the middleware', async () => {
      const middleware = session({
        store: new ShiplogStore(urls),
        secret: 'test',
        resave: false,
        saveUninitialized: false,
      });
      const server = createServer(
        (request, response) =>
          void middleware(request as never, response as never, () => {
            const own = (request as unknown as { session: Session & { views?: number } }).session;
            response.end(String((own.views = (own.views ?? 0) + 1)));
          }),
      ).listen(0, '127.0.0.1');
      await once(server, 'listening');
      const url = `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
      const first = await fetch(url);
      const views = [
        await first.text(),
        await (await fetch(url, { headers: { cookie: first.headers.get('set-cookie')! } })).text(),
      ];
      server.close();
      expect(views).to.deep.equal(['1', '2']);
    });
  });

  describe('for unstorage', () => {
    it('keeps values of every type, raw bytes and metadata', async () => {
      const storage = createStorage({ driver: shiplogDriver({ urls }) });
      expect([
        await storage.hasItem('a:b'),
        await storage.getItem('a:b'),
        await storage.getKeys(),
      ]).to.deep.equal([false, null, []]);
      for (const value of ['text', '', 0, true, { nested: [1] }]) {
        await storage.setItem('/a/b', value);
        expect([await storage.hasItem('a:b'), await storage.getItem('a:b')]).to.deep.equal([true, value]);
      }
      await storage.setItemRaw('raw', Buffer.of(0, 255));
      expect([...(await storage.getItemRaw<Buffer>('raw'))!]).to.deep.equal([0, 255]);
      await storage.setMeta('raw', { owner: 'ann' });
      expect(await storage.getMeta('raw'))
        .to.include({ owner: 'ann' })
        .and.have.property('position');
      await storage.removeItem('raw');
      expect(await storage.hasItem('raw')).to.equal(false);
    });

    it('lists and clears by base, and handles many items', async () => {
      const driver = shiplogDriver({ urls });
      const storage = createStorage({ driver });
      const items = ['a:1', 'a:2:deep', 'ab', 'b:1'].map((key) => ({ key, value: key }));
      await storage.setItems(items);
      expect(await storage.getItems(items.map(({ key }) => key))).to.deep.equal(items);
      expect([await storage.getKeys('a'), await storage.getKeys('', { maxDepth: 0 })]).to.deep.equal([
        ['a:1', 'a:2:deep'],
        ['ab'],
      ]);
      const saved = await snapshot(storage, '');
      await driver.clear!('a:', {});
      expect(await storage.getKeys()).to.deep.equal(['ab', 'b:1']);
      await storage.clear();
      expect(await storage.getKeys()).to.deep.equal([]);
      await restoreSnapshot(storage, saved);
      expect(await storage.getKeys()).to.have.length(4);
    });

    it('counts ttl in seconds', async () => {
      const storage = createStorage({ driver: shiplogDriver({ urls, ttl: 3_600 }) });
      await Promise.all([storage.setItem('usual', 1), storage.setItem('own', 1, { ttl: 7_200 })]);
      expect([await hoursLeft('unstorage/usual'), await hoursLeft('unstorage/own')]).to.deep.equal([1, 2]);
    });
  });

  it('for Keyv counts ttl in milliseconds, and clears no namespace that begins like its own', async () => {
    const [one, other] = ['a', 'a/b'].map((namespace) => Object.assign(new KeyvShiplog(urls), { namespace }));
    for (const store of [one!, other!]) await store.set('key', 'v', HOUR_MS);
    expect(await hoursLeft('keyv/a/key')).to.equal(1);
    await one!.clear();
    expect([await one!.get('key'), await other!.get('key')]).to.deep.equal([undefined, 'v']);
  });

  it('for abstract-level stores text as it is, and any bytes in their order', async () => {
    const level = new ShiplogLevel(urls, { keyEncoding: 'hex', valueEncoding: 'hex' });
    const all = ['', '00', '61', 'c3a9', 'ff'];
    await level.batch(all.map((hex) => ({ type: 'put', key: hex, value: hex })));
    expect(await level.iterator().all()).to.deep.equal(all.map((hex) => [hex, hex]));
    expect(await db.get('level/a')).to.equal('a');
    await level.clear();
  });
});
