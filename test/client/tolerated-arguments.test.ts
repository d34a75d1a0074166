/** These calls look like slips, but give some callers what they want. So each works, and causes a warning once. */
import { Readable } from 'node:stream';
import { expect } from 'chai';
import { Keyv } from 'keyv';
import { createStorage } from 'unstorage';
import { KeyvShiplog } from '../../lib/client/adapters/keyv.ts';
import { ShiplogLevel } from '../../lib/client/adapters/level.ts';
import { ShiplogStore } from '../../lib/client/adapters/session.ts';
import shiplogDriver from '../../lib/client/adapters/unstorage.ts';
import { type Client, type Entry, ShiplogClient, connect, openAccess } from '../../lib/client/node-index.ts';
import { TestCluster } from '../support/cluster.ts';
import { warningsOf } from './warnings-of.ts';

const USERS = ['user/a', 'user/b', 'user/c'];
const EXPIRES = '2100-01-01T00:00:00.000Z';

describe('arguments that a caller may mean', () => {
  let cluster: TestCluster;
  let url: string;
  let db: Client;
  let single: ShiplogClient;

  before(async () => {
    cluster = await TestCluster.create();
    ({ url } = await cluster.start('primary'));
    db = connect(url);
    single = new ShiplogClient({ ...openAccess(), url });
  });
  beforeEach(async () => {
    await db.clear({ all: true });
    await db.batch(USERS.map((key) => ({ set: key, value: key, expires: EXPIRES })));
  });
  after(() => cluster.dispose());

  /** Defines a test that runs `work` twice, and expects one warning that matches. */
  function worksWithWarning(title: string, warning: RegExp, work: () => Promise<void>): void {
    it(`work, with one warning: ${title}`, async () => {
      const warnings = await warningsOf(() => work().then(work));
      expect(
        warnings.filter((each) => warning.test(each)),
        warnings.join('\n'),
      ).to.have.length(1);
    });
  }

  async function expiriesUnder(prefix: string): Promise<(string | undefined)[]> {
    return (await listOf<Entry>(db.list({ prefix }))).map(({ expires }) => expires);
  }

  describe('in the client', () => {
    worksWithWarning("a count with a page's query", /count has no option after/, async () => {
      const query = { prefix: 'user/', after: 'user/a', limit: 1 };
      expect(await db.count(query)).to.equal(3);
    });

    worksWithWarning('another spelling beside the option itself', /count has no option Prefix/, async () => {
      const query = { prefix: 'user/a', Prefix: 'user/a', _before: 'user/' };
      expect(await db.count(query)).to.equal(1);
    });

    worksWithWarning('a default ttl beside expires', /both ttl and expires/, async () => {
      const options = { ttl: '1h', expires: EXPIRES };
      await Promise.all([db.set('both/1', 'v', options), db.set('both/2', 'v', options)]);
      await single.set('both/3', 'v', options);
      expect(await expiriesUnder('both/')).to.deep.equal([EXPIRES, EXPIRES, EXPIRES]);
    });

    worksWithWarning(
      'an index after the key, as from Array.fromAsync',
      /argument of get is a number/,
      async () => {
        const get = db.get.bind(db) as (...given: unknown[]) => Promise<unknown>;
        expect(await Promise.all(Array.from(USERS, get))).to.deep.equal(USERS);
      },
    );

    for (const all of ['', '*', false]) {
      worksWithWarning(`${JSON.stringify(all)} for all keys`, /argument of keys is/, async () => {
        expect(await listOf(db.keys(untyped(all)))).to.deep.equal(USERS);
      });
    }

    worksWithWarning('null as the first cursor', /after is null.*the text "null"/, async () => {
      expect((await db.page({ prefix: 'user/', after: untyped(null) })).keys).to.have.length(3);
    });

    worksWithWarning('a JSON view without a prefix', /prefix is undefined/, async () => {
      await db.set('undefinedk', '1');
      expect(await db.json(untyped(undefined)).get('k')).to.equal(1);
    });

    worksWithWarning('a lookup of a missing id', /key is undefined/, async () => {
      expect(await db.json('user/').get(untyped(undefined))).to.equal(undefined);
    });

    it('work in silence: a timeout for another library, a dry run that is off, and iterable options', async () => {
      const options = { prefix: 'user/', dryRun: false, *[Symbol.iterator]() {} };
      const warnings = await warningsOf(async () => {
        await single.set('timed', 'v', untyped({ timeout: 5_000 }));
        expect(await db.clear(options)).to.equal(3);
      });
      expect(warnings).to.deep.equal([]);
    });
  });

  describe('in an adapter', () => {
    worksWithWarning("Keyv's own options", /KeyvShiplog has no option useKeyPrefix/, async () => {
      const options = { timeout: '20s', useKeyPrefix: false };
      const cache = new Keyv({ ...options, store: new KeyvShiplog(url, options) });
      await cache.set('a', 1);
      expect(await cache.get('a')).to.equal(1);
    });

    worksWithWarning("Keyv's ttl, which spares a lasting entry", /ttl .* give it to Keyv/, async () => {
      const options = { ttl: 3_600_000 };
      const cache = new Keyv({ ...options, store: new KeyvShiplog(url, options) });
      await cache.set('brief', 1);
      await cache.set('lasting', 1, 0);
      const [brief, lasting] = await expiriesUnder('keyv/');
      expect(brief).to.be.a('string');
      expect(lasting).to.equal(undefined);
    });

    worksWithWarning("a cookie's maxAge", /ShiplogStore has no option maxAge/, async () => {
      const settings = { prefix: 'login/', maxAge: 3_600_000 };
      expect(await new ShiplogStore(url, settings).client.get('user/a')).to.equal('user/a');
    });

    worksWithWarning("another adapter's ttl", /ShiplogLevel has no option ttl/, async () => {
      const settings = { timeout: '20s', ttl: '1d' };
      await new ShiplogLevel(url, settings).put('a', '1');
      expect(await expiriesUnder('level/')).to.deep.equal([undefined]);
    });

    worksWithWarning('a ttl under the names of two drivers', /no option expirationTtl/, async () => {
      const storage = createStorage({ driver: shiplogDriver({ urls: url }) });
      await storage.setItem('a', 1, { ttl: 60, expirationTtl: 60 });
      expect((await expiriesUnder('unstorage/'))[0]).to.be.a('string');
    });

    worksWithWarning("options for Level's hooks and events", /put has no option expiresAt/, async () => {
      const level = new ShiplogLevel(url);
      const seen: unknown[] = [];
      level.hooks.prewrite.add(({ expiresAt }: { expiresAt?: string }) => seen.push(expiresAt));
      level.on('write', ([{ version }]: [{ version?: number }]) => seen.push(version));
      await level.put('a', '1', untyped({ expiresAt: '2099' }));
      await level.batch([untyped({ type: 'put', key: 'b', value: '1', version: 3 })]);
      await level
        .batch()
        .put('c', '1', untyped({ version: 4 }))
        .write();
      expect(seen.filter(Boolean)).to.deep.equal(['2099', 3, 4]);
    });

    worksWithWarning("Level's limit from an unset variable", /limit is NaN/, async () => {
      const level = new ShiplogLevel(url);
      const range = { limit: Number(undefined) };
      await level.put('a', '1');
      expect(await level.keys(range).all()).to.deep.equal(['a']);
      await level.clear(range);
      expect(await level.keys().all()).to.deep.equal([]);
    });

    worksWithWarning("a number as a flag of Level's iterator", /values is a number/, async () => {
      const level = new ShiplogLevel(url);
      await level.put('a', '1');
      expect(await level.iterator({ values: untyped(1) }).all()).to.deep.equal([['a', '1']]);
    });
  });
});

/** Lets a test pass an argument that the types forbid. */
function untyped(value: unknown): never {
  return value as never;
}

function listOf<Item>(items: AsyncIterable<Item>): Promise<Item[]> {
  return Readable.from(items).toArray();
}
