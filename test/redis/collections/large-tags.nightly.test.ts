import { expect } from 'chai';
import { connect } from '../../../lib/client/index.ts';
import { TestCluster, eventually } from '../../support/cluster.ts';
import { requires } from '../../support/requires.ts';
import { outputOf, spawnGateway } from '../gateway-process.ts';

/** Symfony's flush is one script, so it needs more entries than a batch takes. Laravel saves each by itself. */
const ENTRY_COUNTS = { laravel: 700, symfony: 17_000 };
/** TAG_ENTRIES=100000 runs both with a tag of that size, which takes minutes. */
const GIVEN_COUNT = process.env['TAG_ENTRIES'];

describe('the tag caches of Laravel and Symfony', () => {
  let cluster: TestCluster;

  before(async () => {
    cluster = await TestCluster.create();
  });
  after(() => cluster.dispose());

  it('serve no entry of a large tag that is flushed after the primary was killed', async function () {
    requires(this, 'php');
    if (GIVEN_COUNT !== undefined) this.timeout(0);
    const [primary, replica] = await cluster.startPair({ arbiter: `file://${cluster.directory}/arbiter` });
    await using gateway = await spawnGateway([primary, replica]);
    const counts = Object.entries(ENTRY_COUNTS).map(([name, count]) => [name, GIVEN_COUNT ?? count] as const);
    const runEach = (step: string): Promise<string[]> =>
      Promise.all(
        counts.map(([name, count]) =>
          outputOf('php', 'programs/large_tag.php', name, gateway.port, count, step),
        ),
      );

    await runEach('save');
    await eventually(async () => (await replica.status()).failover!.isPossible);
    await primary.kill();
    expect(await runEach('flush')).to.deep.equal(counts.map(([, count]) => `${count} 0`));
    expect(await connect(replica.url).count({ prefix: 'redis/0/symfony' })).to.equal(0);
  });
});
