/** These tests run both recipes at once while the primary of a real pair fails and is replaced. */
import { expect } from 'chai';
import { TestCluster, eventually } from '../../../support/cluster.ts';
import { freezePrimary } from '../../../support/freeze-primary.ts';
import { requires } from '../../../support/requires.ts';
import { LANGUAGES, RecipeDriver, changesOf, hexOf } from './recipe-driver.ts';

const WRITERS_PER_LANGUAGE = 3;
const COUNTS_PER_PHASE = 30;
const LOCK_TTL_MS = 24_000;

describe('the recipes in an automatic failover', () => {
  let cluster: TestCluster;
  const drivers: RecipeDriver[] = [];

  before(async function () {
    requires(this, 'python3', 'go');
  });
  beforeEach(async () => {
    cluster = await TestCluster.create();
  });
  afterEach(async () => {
    await Promise.all(drivers.splice(0).map((driver) => driver.kill()));
    await cluster.dispose();
  });

  for (const signal of ['SIGKILL', 'SIGSTOP'] as const) {
    it(`count once, hear every change and keep their locks when the primary gets ${signal}`, async () => {
      const recipes = await Promise.all(
        Object.values(LANGUAGES).map((prepare) => prepare(cluster.directory)),
      );
      const [primary, replica] = await cluster.startPair({ arbiter: `file://${cluster.directory}/arbiter` });
      await eventually(async () => (await primary.status()).failover?.isPossible === true);
      drivers.push(
        ...recipes.map((recipe) => new RecipeDriver(recipe, { urls: [primary.url, replica.url] })),
      );

      const watches = drivers.map((driver) => driver.watch('count'));
      const locks = drivers.map((driver, index) => driver.lock(`lock/${index}`, LOCK_TTL_MS));
      await eventually(() => [...watches, ...locks].every(({ events }) => events.length > 0));
      const rivals = drivers.map((driver, index) => driver.lock(`lock/${1 - index}`, LOCK_TTL_MS));
      await drivers[0]!.set('bytes', 'ff00fe');

      const counts: unknown[] = [];
      let countsWanted = Infinity;
      const keepCounting = async (driver: RecipeDriver): Promise<void> => {
        while (counts.length < countsWanted) counts.push(await driver.call('incr', 'count'));
      };
      const writers = drivers.flatMap((driver) =>
        Array.from({ length: WRITERS_PER_LANGUAGE }, () => keepCounting(driver)),
      );
      try {
        await eventually(() => counts.length >= COUNTS_PER_PHASE);
        await freezePrimary({ primary, replica, arbiterDirectory: `${cluster.directory}/arbiter` });
        primary.signal(signal);
        await eventually(async () => (await replica.request('GET', '/primary')).status === 200);
      } finally {
        countsWanted = counts.length + COUNTS_PER_PHASE;
      }
      await Promise.all(writers);

      const numbers = counts.map((_, index) => index + 1);
      expect(counts).to.have.members(numbers);
      expect(await replica.get('count')).to.equal(String(numbers.length));
      for (const watch of watches) {
        await eventually(() => changesOf(watch).length >= numbers.length);
        expect(changesOf(watch)).to.deep.equal(numbers.map((number) => ['count', hexOf(String(number))]));
      }
      for (const [index, driver] of drivers.entries()) {
        expect(await driver.call('list', 'bytes')).to.deep.equal([['bytes', 'ff00fe']]);
        const [epoch] = locks[index]!.events[0]!;
        const isRenewedByNewPrimary = async (): Promise<boolean> => {
          const { headers } = await replica.request('GET', `/get/lock/${index}`);
          return headers.etag?.startsWith(`"${epoch}.`) === false;
        };
        await eventually(isRenewedByNewPrimary);
      }
      expect(rivals.flatMap(({ events }) => events)).to.deep.equal([]);

      await Promise.all(drivers.map((driver) => driver.release()));
      const outcomes = await Promise.all([...locks, ...rivals].map(({ ended }) => ended));
      expect(outcomes).to.deep.equal([null, null, null, null]);
    });
  }
});
