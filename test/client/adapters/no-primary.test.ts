/** These tests check what the adapters do while the cluster answers reads but takes no writes. */
import { promisify } from 'node:util';
import { expect } from 'chai';
import type { SessionData } from 'express-session';
import { Keyv } from 'keyv';
import { createStorage } from 'unstorage';
import { KeyvShiplog } from '../../../lib/client/adapters/keyv.ts';
import { ShiplogStore } from '../../../lib/client/adapters/session.ts';
import shiplogDriver from '../../../lib/client/adapters/unstorage.ts';
import { type Client, PositionLost, connect } from '../../../lib/client/index.ts';
import { rejectionOf } from '../../env/rejection.ts';
import { TestCluster, eventually, pause } from '../../support/cluster.ts';

const HOUR_MS = 3_600_000;
/** The client repeats a refused write after a pause of at most this length. */
const RETRY_PAUSE_MS_MAX = 750;

describe('without a primary', () => {
  let cluster: TestCluster;
  let url: string;
  let db: Client;
  /** While this variable is set, the adapters' writes get this status and error code. */
  let refusal: readonly [status: number, code: string] | undefined;
  let errors: unknown[];

  before(async () => {
    cluster = await TestCluster.create();
    ({ url } = await cluster.start('only'));
    db = connect(url);
  });
  beforeEach(async () => {
    [refusal, errors] = [undefined, []];
    await db.clear({ all: true });
  });
  after(() => cluster.dispose());

  /** With these options, an adapter that waits for a refused write outlasts the test's own time limit. */
  const options = {
    timeout: '1h',
    onError: (error: unknown) => void errors.push(error),
    fetch: async (target: string, init: RequestInit): Promise<Response> => {
      const needsPrimary = new Headers(init.headers).has('idempotency-key') || target.includes('/readyz');
      if (refusal === undefined || !needsPrimary) return fetch(target, init);
      const [status, code] = refusal;
      return Response.json({ code, detail: 'the test refuses writes' }, { status });
    },
  };
  const stopWrites = (): void => void (refusal = [503, 'no-primary']);
  const resumeWrites = (): void => (refusal = undefined);
  afterEach(resumeWrites);

  const hoursLeft = async (key: string): Promise<number> =>
    Math.round((Date.parse((await db.entry(key))!.expires!) - Date.now()) / HOUR_MS);

  describe('the session store', () => {
    const lasting = (hours: number): SessionData => ({
      cookie: { originalMaxAge: null, expires: new Date(Date.now() + hours * HOUR_MS) },
    });
    const promisified = (store: ShiplogStore) => ({
      get: promisify(store.get.bind(store)),
      set: promisify(store.set.bind(store)),
      touch: promisify(store.touch.bind(store)),
    });

    it('calls back from a renewal, and completes the latest renewal later', async () => {
      const { set, touch } = promisified(new ShiplogStore(url, options));
      await set('a', lasting(1));
      stopWrites();
      for (const hours of [2, 3, 4]) await touch('a', lasting(hours));
      expect(await hoursLeft('session/a')).to.equal(1);
      resumeWrites();
      await eventually(async () => (await hoursLeft('session/a')) === 4);
    });

    it('calls back from the renewal of a session whose cookie has expired', async () => {
      const { get, set, touch } = promisified(new ShiplogStore(url, options));
      await set('a', lasting(1));
      stopWrites();
      await touch('a', lasting(-1));
      expect(await get('a')).to.equal(null);
      resumeWrites();
      await eventually(async () => (await db.get('session/a')) === undefined);
    });

    it('waits with a save, and lets no earlier renewal shorten the saved session', async () => {
      const { set, touch } = promisified(new ShiplogStore(url, options));
      for (const id of ['a', 'b']) await set(id, lasting(1));
      stopWrites();
      for (const id of ['a', 'a', 'b']) await touch(id, lasting(2));
      const saving = set('a', lasting(720));
      resumeWrites();
      await saving;
      await eventually(async () => (await hoursLeft('session/b')) === 2);
      expect(await hoursLeft('session/a')).to.equal(720);
    });

    it('reports a renewal that fails in the background to onError', async () => {
      stopWrites();
      await promisified(new ShiplogStore(url, options)).touch('a', lasting(1));
      refusal = [403, 'forbidden'];
      await eventually(() => errors.length > 0);
      expect(errors[0]).to.include({ code: 'forbidden' });
    });

    it('passes a prompt refusal of a renewal to the callback', async () => {
      refusal = [403, 'forbidden'];
      const { touch } = promisified(new ShiplogStore(url, { ...options, writeWait: '1m' }));
      expect(await rejectionOf(touch('a', lasting(1)))).to.include({ code: 'forbidden' });
    });

    it('reads a session although a failover has lost a write of the same client', async () => {
      await db.set('session/a', '{"user":"ann"}');
      const { get } = promisified(new ShiplogStore(db.at('0.abcd-1'), options));
      expect(await get('a')).to.deep.equal({ user: 'ann' });
      expect(errors[0]).to.be.instanceOf(PositionLost);
    });
  });

  describe('the Keyv store', () => {
    it('returns false from set, and completes the writes later', async () => {
      const cache = new Keyv({ store: new KeyvShiplog(url, options) });
      stopWrites();
      expect(await cache.set('a', 1)).to.equal(false);
      expect(await cache.setMany([{ key: 'b', value: 2 }])).to.deep.equal([false]);
      resumeWrites();
      const other = new Keyv({ store: new KeyvShiplog(url) });
      await eventually(async () => (await other.get('b')) === 2 && (await other.has('a')));
      expect(await other.get('a')).to.equal(1);
    });

    for (const method of ['delete', 'clear'] as const) {
      it(`lets no earlier set undo a ${method}`, async () => {
        const cache = new Keyv({ store: new KeyvShiplog(url, options) });
        stopWrites();
        for (const value of [1, 2]) await cache.set('a', value);
        // The deletion is ready at once, while the first set still pauses between its attempts.
        resumeWrites();
        await cache[method]('a');
        await pause(RETRY_PAUSE_MS_MAX);
        expect(await cache.get('a')).to.equal(undefined);
      });
    }

    it('misses an entry that only Keyv regards as expired, without waiting for its deletion', async () => {
      await db.set('keyv/keyv/keyv:a', JSON.stringify({ value: 1, expires: Date.now() - 1 }), { ttl: '1h' });
      await db.set('keyv/keyv/keyv:b', JSON.stringify({ value: { expires: 1 } }));
      const cache = new Keyv({ store: new KeyvShiplog(url, options) });
      stopWrites();
      expect([await cache.get('a'), await cache.get(['a', 'b'])]).to.deep.equal([
        undefined,
        [undefined, { expires: 1 }],
      ]);
    });

    it('reads an entry although a failover has lost a write of the same client', async () => {
      await db.set('keyv//a', 'value');
      expect(await new KeyvShiplog(db.at('0.abcd-1'), options).get('a')).to.equal('value');
    });
  });

  describe('the unstorage driver', () => {
    it('waits for a write, unless the mount has writeWait', async () => {
      const storage = createStorage()
        .mount('data', shiplogDriver({ ...options, urls: url, base: 'data' }))
        .mount('cache', shiplogDriver({ ...options, urls: url, base: 'cache', writeWait: '300ms' }));
      stopWrites();
      let isDataWritten = false;
      const writing = storage.setItem('data:a', 1).then(() => (isDataWritten = true));
      await storage.setItem('cache:a', 2);
      expect(isDataWritten).to.equal(false);
      resumeWrites();
      await writing;
      await eventually(async () => (await db.get('unstorage/cache:a')) === '2');
    });
  });
});
