import { setImmediate as nextTurn } from 'node:timers/promises';
import { expect } from 'chai';
import { KeyvShiplog } from '../../lib/client/adapters/keyv.ts';
import { ShiplogLevel } from '../../lib/client/adapters/level.ts';
import shiplogDriver from '../../lib/client/adapters/unstorage.ts';
import { type Client, type ConnectOptions, connect } from '../../lib/client/index.ts';
import { rejectionOf } from '../env/rejection.ts';
import { TestServer } from '../http/test-server.ts';
import { until } from '../support/until.ts';

type Write = (db: Client) => Promise<unknown>;

describe("the order of a client's writes", () => {
  let server: TestServer;
  let db: Client;
  /** The writes that have left the client. */
  let sent: string[];
  /** The next write stays in the network until this resolves. */
  let delay: Promise<void> | undefined;

  const open = (options: ConnectOptions = {}): Client =>
    connect(server.url, {
      ...options,
      fetch: async (url, init) => {
        if (init.method !== 'GET') {
          sent.push(url.slice(server.url.length));
          const own = delay;
          delay = undefined;
          await own;
        }
        return fetch(url, init);
      },
    });

  /** Delays the next write, and returns the function that lets it go on. */
  function holdNext(): () => void {
    const { promise, resolve } = Promise.withResolvers<void>();
    delay = promise;
    return resolve;
  }

  /** Begins the calls in one turn. The first request arrives only after a write of another key has ended. */
  async function race(begin: () => readonly unknown[]): Promise<void> {
    const release = holdNext();
    const calls = Promise.all(begin());
    await until(() => delay === undefined);
    await db.set('other', 'x');
    release();
    await calls;
  }

  before(async () => {
    server = await TestServer.start();
  });
  beforeEach(async () => {
    sent = [];
    db = open();
    await db.clear({ all: true });
    await db.set('k', '1');
    sent = [];
  });
  after(() => server.stop());

  const WRITES: Readonly<Record<string, Write>> = {
    set: (client) => client.set('k', '5'),
    'set with its own timeout': (client) => client.set('k', '6', { timeout: '20s', ttl: '1h' }),
    'set through at()': (client) => client.at(undefined).set('k', '7'),
    'conditional set': (client) =>
      client.set('k', '8', { ifAbsent: true }).catch(({ code }) => code as string),
    del: (client) => client.del('k'),
    incr: (client) => client.incr('k'),
    touch: (client) => client.touch('k', '1d'),
    batch: (client) => client.batch([{ set: 'k', value: '9' }]),
    clear: (client) => client.clear({ from: 'k', before: 'l' }),
  };

  for (const [name, first] of Object.entries(WRITES)) {
    it(`is that of the calls, after a ${name}`, async () => {
      const outcomeOf = async (run: () => Promise<unknown>): Promise<unknown> => {
        await db.set('k', '1');
        await run();
        const entry = await db.entry('k');
        return [
          entry?.value,
          entry?.expires && Math.round((Date.parse(entry.expires) - Date.now()) / 3_600_000),
        ];
      };
      for (const [secondName, second] of Object.entries(WRITES)) {
        const awaited = await outcomeOf(() =>
          first(db)
            .then(() => second(db))
            .then(() => first(db)),
        );
        const raced = await outcomeOf(() => race(() => [first(db), second(db), first(db)]));
        expect(raced, secondName).to.deep.equal(awaited);
      }
    });
  }

  it("lets an update and a batch's check see an earlier write", async () => {
    await race(() => [db.set('k', 'a'), db.update('k', (value) => `${value}b`)]);
    expect(await db.get('k')).to.equal('ab');
    await race(() => [
      db.del('k'),
      db.batch([
        { check: 'k', ifAbsent: true },
        { set: 'free', value: 'yes' },
      ]),
    ]);
    expect(await db.get('free')).to.equal('yes');
  });

  it('holds no other key back, and sends all writes that pile up on a key in one request', async () => {
    const release = holdNext();
    const counts = [];
    for (let index = 0; index < 20; index += 1) {
      counts.push(db.incr('k'));
      await db.incr(`other/${index}`, { timeout: '20s' });
    }
    counts.push(db.incr('k'));
    await db.incr('beside');
    sent = [];
    release();
    expect(await Promise.all(counts)).to.deep.equal(counts.map((_, index) => BigInt(index + 2)));
    expect(sent).to.deep.equal(['/batch']);
  });

  it('holds when a request is split because of one wrong call', async () => {
    const sendWhole = holdNext();
    const writes = [
      db.set('k', 'old'),
      db.set('a', 'v'),
      db.set('k', 'new'),
      rejectionOf(db.set('b', 'v', { ttl: 'soon' })),
    ];
    await until(() => delay === undefined);
    expect(sent).to.deep.equal(['/batch']);
    await race(() => {
      sendWhole();
      return writes;
    });
    expect(await db.get('k')).to.equal('new');
  });

  it('ends a wait at the timeout or the signal, and still lets no later write overtake', async () => {
    const release = holdNext();
    const first = db.set('k', 'first');
    await nextTurn();
    for (const write of [
      db.set('k', 'late', { timeout: '10ms' }),
      db.batch([{ del: 'k' }], { timeout: '10ms' }),
      db.clear({ prefix: 'k', timeout: '10ms' }),
    ].map(rejectionOf)) {
      expect(await write).to.include({ code: 'timeout' });
    }
    const caller = new AbortController();
    const aborted = rejectionOf(db.set('k', 'aborted', { signal: caller.signal }));
    caller.abort(new Error('left'));
    const last = db.set('k', 'last', { signal: new AbortController().signal });
    expect(await aborted).to.include({ message: 'left' });
    await db.set('other', 'x');
    expect(sent).to.deep.equal(['/set/k', '/set/other']);
    release();
    await Promise.all([first, last]);
    expect(await db.get('k')).to.equal('last');
  });

  it('is left to the network with ordered: false', async () => {
    db = open({ ordered: false });
    const release = holdNext();
    const first = db.set('k', 'first');
    await nextTurn();
    await db.del('k');
    release();
    await first;
    expect(await db.get('k')).to.equal('first');
  });

  it('holds through the adapters, also for long keys', async () => {
    const keyv = new KeyvShiplog(db, { writeWait: '20s' });
    const driver = shiplogDriver({ urls: db, writeWait: '20s' });
    for (const key of ['k', 'k'.repeat(2_000)]) {
      await race(() => [keyv.set(key, 'old'), keyv.delete(key), keyv.set(key, 'new')]);
      await race(() => [driver.removeItem!(key, {}), driver.setItem!(key, 'new', {})]);
      expect([await keyv.get(key), await driver.getItem(key)]).to.deep.equal(['new', 'new']);
    }
    await race(() => [keyv.clear(), keyv.set('k', 'kept')]);
    expect(await keyv.get('k')).to.equal('kept');
    const level = new ShiplogLevel(db);
    await level.open();
    await race(() => [level.put('k', 'old'), level.batch([{ type: 'del', key: 'k' }])]);
    expect(await level.get('k')).to.equal(undefined);
  });
});
