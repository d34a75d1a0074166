/** These tests check what the adapters do while a primary answers, but confirms no write. */
import { expect } from 'chai';
import { Keyv } from 'keyv';
import { createStorage } from 'unstorage';
import { KeyvShiplog } from '../../../lib/client/adapters/keyv.ts';
import shiplogDriver from '../../../lib/client/adapters/unstorage.ts';
import { connect } from '../../../lib/client/index.ts';
import { rejectionOf } from '../../env/rejection.ts';
import { TestCluster, eventually } from '../../support/cluster.ts';

describe('while writes are slow', () => {
  let cluster: TestCluster;
  let url: string;
  /** The adapters' writes wait for this promise, which says what becomes of them. */
  let verdict: PromiseWithResolvers<'pass' | 'refuse'>;
  let checkCount: number;
  let errors: unknown[];

  before(async () => {
    cluster = await TestCluster.create();
    ({ url } = await cluster.start('only'));
  });
  beforeEach(() => {
    [verdict, checkCount, errors] = [Promise.withResolvers(), 0, []];
    return connect(url).set('keyv//a', 'old');
  });
  afterEach(() => verdict.resolve('refuse'));
  after(() => cluster.dispose());

  const options = {
    onError: (error: unknown) => void errors.push(error),
    fetch: async (target: string, init: RequestInit): Promise<Response> => {
      if (target.includes('/readyz')) checkCount += 1;
      const isWrite = new Headers(init.headers).has('idempotency-key');
      if (!isWrite || (await verdict.promise) === 'pass') return fetch(target, init);
      return Response.json({ code: 'forbidden', detail: 'the test refuses writes' }, { status: 403 });
    },
  };
  const impatient = { ...options, writeWait: '1ms' };

  it("Keyv's set waits as long as a primary answers", async () => {
    const writing = new KeyvShiplog(url, options).set('a', 'new');
    await Promise.race([writing, eventually(() => checkCount >= 2)]);
    verdict.resolve('pass');
    expect(await writing).to.equal(true);
  });

  it("Keyv's throwOnErrors throws a late refusal", async () => {
    const cache = new Keyv({ store: new KeyvShiplog(url, options), throwOnErrors: true });
    const failing = rejectionOf(cache.set('a', 'new'));
    await Promise.race([failing, eventually(() => checkCount >= 1)]);
    verdict.resolve('refuse');
    expect(await failing).to.include({ code: 'forbidden' });
  });

  it('Keyv reads the latest value that it has set, and the cluster again once that is stored', async () => {
    const store = new KeyvShiplog(url, impatient);
    for (const value of ['sent', 'kept back']) {
      expect([await store.set('a', value), await store.get('a')]).to.deep.equal([false, value]);
    }
    expect((await store.iterator().next()).value).to.deep.equal(['a', 'kept back']);
    verdict.resolve('pass');
    await eventually(async () => (await connect(url).get('keyv//a')) === 'kept back');
    await connect(url).set('keyv//a', 'of another program');
    await eventually(async () => (await store.get('a')) === 'of another program');
  });

  it('Keyv lets an unconfirmed value expire', async () => {
    const store = new KeyvShiplog(url, impatient);
    await store.set('a', 'new', 1);
    await eventually(async () => (await store.get('a')) !== 'new');
    expect(await store.get('a')).to.equal(undefined);
  });

  it('Keyv misses a key whose write has failed, until the key is written again', async () => {
    const store = new KeyvShiplog(url, impatient);
    await store.set('a', 'new');
    verdict.resolve('refuse');
    await eventually(() => errors.length > 0);
    expect(await store.get('a')).to.equal(undefined);
    await connect(url).set('keyv//a', 'of another program');
    expect(await store.get('a')).to.equal('of another program');
  });

  it('unstorage reads the item that it has set, until it removes the item', async () => {
    await connect(url).set('unstorage/a', 'old');
    const storage = createStorage({ driver: shiplogDriver({ ...impatient, urls: url }) });
    for (const value of ['sent', 'kept back']) await storage.setItem('a', value);
    expect(await storage.getItem('a')).to.equal('kept back');
    verdict.resolve('pass');
    await storage.removeItem('a');
    expect(await storage.getItem('a')).to.equal(null);
  });
});
