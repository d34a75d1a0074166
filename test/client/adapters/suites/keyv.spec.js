// This file runs Keyv's own test suite with both versions of Keyv, and the tests that need Keyv 6.
import keyvTestSuite, { keyvIteratorTests } from '@keyv/test-suite';
import { createCache } from 'cache-manager';
import { Keyv as Keyv5 } from 'keyv';
import { Keyv as Keyv6 } from 'keyv-6';
import * as test from 'vitest';
import { KeyvShiplog } from '../../../../lib/client/adapters/keyv.ts';
import { connect } from '../../../../lib/client/index.ts';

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

test.it('Keyv 6 gets a warning if two namespaces share one store', ({ expect }) => {
  const warn = test.vi.spyOn(process, 'emitWarning').mockImplementation(() => {});
  const shared = store();
  expect(new Keyv6({ namespace: 'pages', store: shared }).namespace).toBe('pages');
  expect(warn).not.toHaveBeenCalled();
  expect(new Keyv6({ namespace: 'users', store: shared }).namespace).toBe('users');
  expect(warn).toHaveBeenCalledWith(expect.stringContaining('a store of its own'));
  warn.mockRestore();
});
