// Keyv's own suite, with both versions of Keyv.
import keyvTestSuite, { keyvIteratorTests } from '@keyv/test-suite';
import { createCache } from 'cache-manager';
import { Keyv as Keyv5 } from 'keyv';
import { Keyv as Keyv6 } from 'keyv-6';
import * as test from 'vitest';
import { KeyvShiplog } from '../../../../lib/client/adapters/keyv.ts';
import { connect } from '../../../../lib/client/index.ts';

const client = connect(process.env.URLS.split(','));
let count = 0;
// Some tests don't wait for their writes.
test.beforeEach(() => void (count += 1));
const store = () => new KeyvShiplog(client, { prefix: `keyv-${count}/` });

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
