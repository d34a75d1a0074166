/**
 * These tests run the adapters against a real primary and replica. The test suites that Keyv and
 * abstract-level publish run in suites.nightly.test.ts; express-session and unstorage publish none.
 */
import { once } from 'node:events';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { promisify } from 'node:util';
import { expect } from 'chai';
import session, { type Session, type SessionData } from 'express-session';
import { Keyv } from 'keyv';
import { type Storage, createStorage, restoreSnapshot, snapshot } from 'unstorage';
import { KeyvShiplog } from '../../../lib/client/adapters/keyv.ts';
import { ShiplogLevel } from '../../../lib/client/adapters/level.ts';
import { ShiplogStore } from '../../../lib/client/adapters/session.ts';
import shiplogDriver from '../../../lib/client/adapters/unstorage.ts';
import { type Client, connect } from '../../../lib/client/index.ts';
import { rejectionOf } from '../../env/rejection.ts';
import { TestCluster, eventually } from '../../support/cluster.ts';
import { inOrder, silent, success } from '../fake-fetch.ts';
import { TcpProxy } from '../../support/tcp-proxy.ts';

const HOUR_MS = 3_600_000;
const CENTURY_HOURS = 100 * 365 * 24;
/** With this option, an adapter waits for its writes even on a busy machine. */
const LONG_WAIT = { writeWait: '1m' };
const LONG = 'x'.repeat(2_000);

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
      const store = new ShiplogStore(db, LONG_WAIT);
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

    it('keeps a session for a century if its cookie lasts longer', async () => {
      await call('set', 'a', lasting(10 * CENTURY_HOURS));
      await call('set', 'b', lasting(1));
      await call('touch', 'b', lasting(10 * CENTURY_HOURS));
      for (const id of ['a', 'b']) expect(await hoursLeft(`session/${id}`)).to.equal(CENTURY_HOURS);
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
      await storage.setItem('far', 1, { ttl: Number.MAX_SAFE_INTEGER });
      expect(await hoursLeft('unstorage/far')).to.equal(CENTURY_HOURS);
    });

    it('keeps mounts with different bases apart', async () => {
      const storage = createStorage()
        .mount('one', shiplogDriver({ urls, base: 'app/data:' }))
        .mount('two', shiplogDriver({ urls, base: 'app:database' }));
      for (const mount of ['one', 'two']) {
        for (const key of ['user', LONG]) await storage.setItem(`${mount}:${key}`, mount);
      }
      expect(await db.get('unstorage/app:data:user')).to.equal('one');
      await storage.clear('one');
      expect(await storage.getKeys()).to.deep.equal(['two:user', `two:${LONG}`]);
      expect(await storage.getItem(`two:${LONG}`)).to.equal('two');
    });

    it('lists and clears long keys by a short or a long start', async () => {
      const driver = shiplogDriver({ urls });
      const storage = createStorage({ driver });
      const keys = ['a:short', `a:${LONG}`, `${LONG}1:key`, `${LONG}2:key`];
      for (const key of keys) await storage.setItem(key, 'line\nline');
      expect(await storage.getKeys()).to.have.members(keys);
      expect(await storage.getKeys('a')).to.have.members(keys.slice(0, 2));
      expect(await storage.getKeys(`${LONG}1`)).to.deep.equal([keys[2]]);
      expect(await storage.getMeta(keys[1]!)).to.have.property('position');
      for (const start of ['a:', `${LONG}1:`]) await driver.clear!(start, {});
      expect(await snapshot(storage, '')).to.deep.equal({ [keys[3]!]: 'line\nline' });
    });

    describe('with a watch', () => {
      let storage: Storage;
      let events: string[];
      const watch = (): Promise<() => unknown> =>
        storage.watch((event, key) => events.push(`${event} ${key.replace(LONG, 'LONG')}`));
      const another = (base = 'app'): Storage => createStorage({ driver: shiplogDriver({ urls, base }) });
      beforeEach(() => {
        events = [];
        storage = createStorage().mount('mount', shiplogDriver({ urls, base: 'app' }));
      });
      afterEach(() => storage.dispose());

      it('reports the writes of other processes and expired items, but not those of another base', async () => {
        const other = another();
        await other.setItem(`old:${LONG}`, 1);
        await watch();
        await another('apple').setItem('a', 1);
        await other.setItem('a', 1);
        await other.removeItem('a');
        await other.removeItem(`old:${LONG}`);
        await other.setItem(LONG, 1);
        await other.setItem('brief', 1, { ttl: 0.05 });
        await eventually(() => events.length >= 6);
        expect(events).to.deep.equal([
          'update mount:a',
          'remove mount:a',
          'remove mount:old:LONG',
          'update mount:LONG',
          'update mount:brief',
          'remove mount:brief',
        ]);
      });

      it('reports each of its own writes once, before the write resolves', async () => {
        await watch();
        await storage.setItem('mount:a', 1);
        expect(events).to.deep.equal(['update mount:a']);
        await storage.removeItem('mount:a');
        await storage.removeItem('mount:missing');
        await storage.setItem('mount:b', 1);
        expect(events.slice(1)).to.deep.equal(['remove mount:a', 'remove mount:missing', 'update mount:b']);
      });

      it('reports nothing from the time when nobody watched', async () => {
        const unwatch = await watch();
        await unwatch();
        await storage.setItem('mount:a', 1);
        await watch();
        await storage.setItem('mount:b', 1);
        expect(events).to.deep.equal(['update mount:b']);
      });

      it('catches up after the cluster was unreachable for longer than the timeout', async () => {
        const proxy = await TcpProxy.to(cluster.nodes[0]!.port);
        const errors: unknown[] = [];
        const onError = (error: unknown): number => errors.push(error);
        storage = createStorage({
          driver: shiplogDriver({ urls: proxy.url, base: 'app', timeout: '1s', onError }),
        });
        try {
          await watch();
          await storage.setItem('a', 1);
          proxy.faultOf = () => ({ cutAfterBytes: 0 });
          proxy.cutAll();
          await another().setItem('b', 1);
          await eventually(() => errors.length > 0);
          proxy.faultOf = () => ({});
          await eventually(() => events.length >= 2);
          expect(events).to.deep.equal(['update a', 'update b']);
        } finally {
          await proxy.close();
        }
      });
    });
  });

  describe('for Level', () => {
    const binary = Buffer.of(0, 255);
    const textWithZero = Buffer.from('\0text');
    const open = (rawBytes: boolean) =>
      new ShiplogLevel<string, Buffer>(db, { rawBytes, valueEncoding: 'buffer' });

    it('stores bytes as they are only with rawBytes, and always reads both forms', async () => {
      await open(false).put('a', binary);
      await open(true).put('b', binary);
      await open(true).batch([{ type: 'put', key: 'c', value: textWithZero }]);
      expect(await db.get('level/a')).to.equal('\0AP8=');
      expect(await db.getBytes('level/b')).to.deep.equal(Uint8Array.from(binary));
      for (const level of [open(false), open(true)]) {
        expect(await level.getMany(['a', 'b', 'c'])).to.deep.equal([binary, binary, textWithZero]);
        expect(await level.values().all()).to.deep.equal([binary, binary, textWithZero]);
      }
    });
  });

  describe('for Keyv', () => {
    const open = (): Keyv => new Keyv({ store: new KeyvShiplog(urls, LONG_WAIT), throwOnErrors: true });

    it('refuses the bytes of a custom serializer, which it could not read back', async () => {
      const store = new KeyvShiplog(urls, LONG_WAIT);
      for (const key of ['short', LONG]) {
        expect(await rejectionOf(store.set(key, Buffer.of(255) as never))).to.include({
          code: 'bad-request',
        });
      }
    });

    it('stores, lists, deletes and clears keys of any length', async () => {
      const cache = open();
      const room = 1_024 - 'keyv/keyv/keyv:'.length;
      const keys = [
        'a'.repeat(room),
        'a'.repeat(room + 1),
        `${LONG}1`,
        `${LONG}2`,
        '😀'.repeat(300),
        '\ud83d',
        '\ud83e',
      ];
      await cache.setMany(keys.map((key, value) => ({ key, value })));
      expect(await cache.get(keys)).to.deep.equal(keys.map((_key, index) => index));
      expect(await db.get(`keyv/keyv/keyv:${keys[0]}`)).to.equal('{"value":0}');
      expect(await cache.delete(keys[2]!)).to.equal(true);
      const listed = [];
      for await (const [key] of cache.iterator!(undefined)) listed.push(key);
      expect(listed).to.have.members(keys.toSpliced(2, 1));
      await cache.clear();
      expect(await db.count({ prefix: 'keyv/' })).to.equal(0);
    });

    it('keeps an entry for a century if its ttl is longer', async () => {
      await open().set('far', 1, Number.MAX_SAFE_INTEGER);
      expect(await hoursLeft('keyv/keyv/keyv:far')).to.equal(CENTURY_HOURS);
    });

    it('gives Keyv 5 one boolean for the deletion of many keys', async () => {
      const cache = open();
      await cache.set('a', 1);
      expect([await cache.delete(['a']), await cache.delete(['a'])]).to.deep.equal([true, false]);
    });
  });

  it('for unstorage lets no key overwrite the stored form of a long key', async () => {
    const storage = shiplogDriver({ urls });
    await storage.setItem!(LONG, 'mine', {});
    const [stored] = (await db.page({ prefix: 'unstorage/' })).keys;
    await storage.setItem!(stored!.key.slice('unstorage/'.length), 'forged', {});
    expect(await storage.getItem(LONG)).to.equal('mine');
  });

  it('for unstorage ends the requests of a watch that is disposed while it starts', async () => {
    const signals: AbortSignal[] = [];
    const driver = shiplogDriver({
      urls,
      timeout: '1h',
      fetch: (url, init) => {
        signals.push(init.signal!);
        return silent(url, init);
      },
    });
    const watching = driver.watch!(() => {});
    await eventually(() => signals.length > 0);
    await driver.dispose!();
    expect(signals.filter(({ aborted }) => !aborted)).to.have.length(0);
    await watching;
  });

  it('reads data in the layout of version 0.12', async () => {
    const stored = {
      'keyv/pages/pages:a': '{"value":"five"}',
      'unstorage/user:1': '{"name":"ann"}',
      'session/id': '{"cookie":{"originalMaxAge":null},"user":"ann"}',
      'level/a': '\0/w==',
    };
    await db.batch(Object.entries(stored).map(([key, value]) => ({ set: key, value })));
    const [primary, replica] = cluster.nodes;
    await replica!.caughtUpWith(primary!);
    const sessions = new ShiplogStore(urls);
    expect([
      await new Keyv({ namespace: 'pages', store: new KeyvShiplog(urls) }).get('a'),
      await createStorage({ driver: shiplogDriver({ urls }) }).getItem('user:1'),
      await promisify(sessions.get.bind(sessions))('id'),
      await new ShiplogLevel(urls, { valueEncoding: 'hex' }).get('a'),
    ]).to.deep.equal(['five', { name: 'ann' }, { cookie: { originalMaxAge: null }, user: 'ann' }, 'ff']);
  });

  it('for Keyv counts ttl in milliseconds, and clears no namespace that begins like its own', async () => {
    const [one, other] = ['a', 'a/b'].map((namespace) =>
      Object.assign(new KeyvShiplog(urls, LONG_WAIT), { namespace }),
    );
    for (const store of [one!, other!]) await store.set('key', 'v', HOUR_MS);
    expect(await hoursLeft('keyv/a/key')).to.equal(1);
    await one!.clear();
    expect([await one!.get('key'), await other!.get('key')]).to.deep.equal([undefined, 'v']);
  });

  it('passes the option ca to its client', () => {
    const ca = 'no certificate';
    for (const Adapter of [KeyvShiplog, ShiplogLevel, ShiplogStore]) {
      expect(() => new Adapter(urls, { ca })).to.throw('ca holds no certificate');
    }
    expect(() => shiplogDriver({ urls, ca })).to.throw('ca holds no certificate');
  });

  it('passes the option fresh to its client', async () => {
    for (const Adapter of [KeyvShiplog, ShiplogLevel, ShiplogStore]) {
      const stale = success('stale');
      stale.headers.set('shiplog-step', 'behind');
      const { client } = new Adapter(urls, { fresh: true, fetch: inOrder(stale, success('new')) });
      expect(await client.get('key'), Adapter.name).to.equal('new');
    }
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
