// This file runs Keyv's own test suite with both versions of Keyv, and the tests that need Keyv 6.
import { setTimeout } from 'node:timers/promises';
import keyvTestSuite, { keyvIteratorTests } from '@keyv/test-suite';
import { createCache } from 'cache-manager';
import { Keyv as Keyv5 } from 'keyv';
import { Keyv as Keyv6 } from 'keyv-6';
import * as test from 'vitest';
import { KeyvShiplog } from '../../../../lib/client/adapters/keyv.ts';
import { connect } from '../../../../lib/client/index.ts';
import { problem } from '../../fake-fetch.ts';

const client = connect(process.env.URLS.split(','));
let count = 0;
// Each test gets its own key prefix, because some tests of the suite don't wait for their writes.
test.beforeEach(() => void (count += 1));
const store = () => new KeyvShiplog(client, { prefix: `keyv-${count}/`, writeWait: '1m' });

for (const [name, Keyv] of Object.entries({ 'keyv 5': Keyv5, 'keyv 6': Keyv6 })) {
  test.describe(name, () => {
    keyvTestSuite(test, Keyv, store);
    keyvIteratorTests(test, Keyv, store);
  });
}

test.describe('keyv 6 on a Map', () =>
  keyvTestSuite(test, Keyv6, () => Object.assign(new Map(), { opts: {} })));

test.it('cache-manager computes a value once', async ({ expect }) => {
  const cache = createCache({ stores: [new Keyv5({ store: store() })] });
  expect([await cache.wrap('key', () => 1, 60_000), await cache.wrap('key', () => 2, 60_000)]).toEqual([
    1, 1,
  ]);
});

test.it('Keyv 6 reads and writes the keys that version 0.12 has stored', async ({ expect }) => {
  const prefix = `keyv-${count}/`;
  const caches = {
    '/pages::a': new Keyv6({ namespace: 'pages', store: store() }),
    '/a': new Keyv6({ store: store() }),
    'outer/pages::a': new Keyv6({
      namespace: 'pages',
      store: Object.assign(store(), { namespace: 'outer' }),
    }),
  };
  for (const [key, cache] of Object.entries(caches)) {
    await client.set(prefix + key, JSON.stringify({ value: key }));
    expect(await cache.get('a')).toBe(key);
    await cache.set('a', 'new');
    expect(await client.get(prefix + key)).toBe('{"value":"new"}');
  }
});

test.it('Keyv 6 clears only its namespace, and not key by key', async ({ expect }) => {
  let requestCount = 0;
  const counted = new KeyvShiplog(process.env.URLS.split(',').at(-1), {
    prefix: `keyv-${count}/`,
    writeWait: '1m',
    fetch: (url, init) => {
      requestCount += 1;
      return fetch(url, init);
    },
  });
  const pages = new Keyv6({ namespace: 'pages', store: counted });
  const other = new Keyv6({ namespace: 'pages2', store: store() });
  const keys = [...Array.from({ length: 50 }, (_, index) => `key${index}`), 'long'.repeat(500)];
  for (const cache of [pages, other]) await cache.setMany(keys.map((key) => ({ key, value: 1 })));
  requestCount = 0;
  await pages.clear();
  expect(requestCount).toBeLessThan(5);
  expect(await pages.hasMany(keys)).not.toContain(true);
  expect(await other.hasMany(keys)).not.toContain(false);
});

test.it('Keyv 6 gets one result for each deleted key', async ({ expect }) => {
  const cache = new Keyv6({ namespace: 'pages', store: store() });
  await cache.set('a', 1);
  expect(await cache.deleteMany(['a', 'missing'])).toEqual([true, false]);
});

test.it('several instances of Keyv 6 keep their namespaces apart on one store', async ({ expect }) => {
  const prefix = `keyv-${count}/`;
  const shared = store();
  const [pages, users, plain] = ['pages', 'users', undefined].map(
    (namespace) => new Keyv6({ namespace, store: shared }),
  );
  await Promise.all([pages.set('a', 'page'), users.set('a', 'user'), plain.set('a', 'plain')]);
  expect(await Promise.all([pages, users, plain].map((cache) => cache.get('a')))).toEqual([
    'page',
    'user',
    'plain',
  ]);
  expect(await Array.fromAsync(pages.iterator())).toEqual([['a', 'page']]);
  await pages.clear();
  expect(await Array.fromAsync(client.keys({ prefix }))).toEqual([`${prefix}/a`, `${prefix}/users::a`]);
});

test.it('Keyv 6 clears several large namespaces of one store at the same time', async ({ expect }) => {
  const shared = store();
  const caches = ['pages', 'users', 'kept'].map((namespace) => new Keyv6({ namespace, store: shared }));
  const entries = Array.from({ length: 2_100 }, (_, value) => ({ key: `key${value}`, value }));
  for (const cache of caches) await cache.setMany(entries);
  await Promise.all([caches[0].clear(), caches[1].clear()]);
  expect(await client.count({ prefix: `keyv-${count}/` })).toBe(2_100);
  expect(await client.count({ prefix: `keyv-${count}//kept::` })).toBe(2_100);
});

test.it('Keyv 6 waits for a deletion that follows an iteration', async ({ expect }) => {
  const cache = new Keyv6({ namespace: 'pages', store: store() });
  await cache.setMany(['a', 'b'].map((key) => ({ key, value: 1 })));
  const [[first]] = await Array.fromAsync(cache.iterator());
  await cache.delete(first);
  expect(await cache.hasMany(['a', 'b'])).toEqual([false, true]);
});

/** Returns an instance of Keyv 6 whose writes get the response of `refusalOf`, if that function returns one. */
function keyv6With(refusalOf, writeWait) {
  const refusing = new KeyvShiplog(process.env.URLS.split(','), {
    prefix: `keyv-${count}/`,
    writeWait,
    fetch: async (url, init) => (init.headers['idempotency-key'] && refusalOf()) || fetch(url, init),
  });
  return new Keyv6({ namespace: 'pages', store: refusing });
}

test.it('Keyv 6 reports a clear that the cluster refuses', async ({ expect }) => {
  let isRefusing = false;
  const cache = keyv6With(() => isRefusing && problem(403, 'scope-required'), '1m');
  await cache.setMany(['a', 'b'].map((key) => ({ key, value: 1 })));
  const errors = [];
  cache.on('error', (error) => errors.push(error.code));
  isRefusing = true;
  await cache.clear();
  expect(errors).toEqual(['scope-required']);
});

test.it('Keyv 6 clears entries whose writes are still in the background', async ({ expect }) => {
  let isRefusing = true;
  const cache = keyv6With(() => isRefusing && problem(503, 'no-primary'), '10ms');
  expect([await cache.set('sent', 1), await cache.set('kept back', 1)]).toEqual([false, false]);
  expect(await Array.fromAsync(cache.iterator())).toEqual([]);
  const clearing = cache.clear();
  await setTimeout(200);
  isRefusing = false;
  await clearing;
  // A write that had survived the clear would be repeated within this time.
  await setTimeout(1_000);
  expect(await cache.hasMany(['sent', 'kept back'])).toEqual([false, false]);
});
