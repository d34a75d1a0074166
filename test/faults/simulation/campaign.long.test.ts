import { expect } from 'chai';
import { effort } from '../../support/effort.ts';
import { describeFailure, runCampaign } from './campaign.ts';
import { COUNTED_WITH_ARBITER, addCounts, missingIn, noCounts } from './counters.ts';
import type { SimulationPlan } from './plan.ts';
import { searchPlan } from './search-plan.ts';
import { SeedWorker } from './seed-worker.ts';
import { STEPS_DEFAULT } from './simulation.ts';

/** With a single worker, the seeds that run do not depend on timing. */
const WORKER = new SeedWorker();
/** Always the same: a run that failed can be repeated. */
const WORLD = {
  fromSeed: 1,
  steps: STEPS_DEFAULT,
  profile: 'default',
  budgetMs: Number.POSITIVE_INFINITY,
  workers: [WORKER],
} as const;
const SEEDS_MIN = effort({ quick: 10, full: 30 });
/** More than the first ones only until everything has come about. */
const SEEDS_MAX = 300;
/** For clusters whose machines change, of each kind. */
const CHANGES_SEEDS = effort({ quick: 2, full: 4 });
const FAILOVER_SEEDS_MIN = effort({ quick: 10, full: 24 });
const GATEWAY_SEEDS = effort({ quick: 2, full: 8 });
/** For clusters that archive, with and without an arbiter. */
const ARCHIVE_SEEDS = 4;

const CHANGES: readonly (readonly [string, Partial<SimulationPlan>])[] = [
  ['nodes join meanwhile', { newcomers: 2 }],
  [
    'machines move, follow others, or are emptied meanwhile',
    {
      newcomers: 1,
      moves: 2,
      redirections: 2,
      emptyings: 2,
      acks: [
        ['local', 1],
        [1, 6],
        ['all', 4],
      ],
    },
  ],
  [
    'replicas are seeded with copies of other nodes meanwhile',
    {
      copies: 3,
      acks: [
        ['local', 1],
        [1, 6],
        ['all', 4],
      ],
    },
  ],
  ['clients count, and send again what was not answered', { countingClients: 4 }],
];

describe('simulated clusters', () => {
  after(() => WORKER.close());

  it('find every promise kept, and have seen everything that can go wrong', async () => {
    const seen = noCounts();
    const { done, failures, counters, elapsedMs } = await runCampaign({
      ...WORLD,
      seeds: SEEDS_MAX,
      onSeed: (report) => addCounts(seen, report.counters),
      until: ({ seed }) => seed >= SEEDS_MIN && missingIn(seen).length === 0,
    });
    process.stdout.write(
      `      ${done} clusters in ${(elapsedMs / 1000).toFixed(0)} s: ${Object.entries(counters)
        .map(([name, count]) => `${name} ${count}`)
        .join(', ')}\n`,
    );
    expect(failures.map((failure) => describeFailure(failure))).to.deep.equal([]);
    expect(missingIn(counters), 'what never came about').to.deep.equal([]);
    expect(counters.operations / done, 'operations of a cluster').to.be.at.least(300);
    expect(counters.faults / done, 'faults of a cluster').to.be.at.least(10);
    expect(counters.calmOperations, 'operations outside of fault windows').to.be.above(done);
    expect(
      counters.calmSuccesses / counters.calmOperations,
      'success outside of fault windows',
    ).to.be.at.least(0.8);
  });

  it('keep the promises of automatic failover, whatever befalls them and their arbiter', async () => {
    const seen = noCounts();
    const { failures, counters } = await runCampaign({
      ...WORLD,
      profile: 'failover',
      seeds: SEEDS_MAX,
      onSeed: (report) => addCounts(seen, report.counters),
      until: ({ seed }) => seed >= FAILOVER_SEEDS_MIN && missingIn(seen, COUNTED_WITH_ARBITER).length === 0,
    });
    expect(failures.map((failure) => describeFailure(failure, ' --failover'))).to.deep.equal([]);
    expect(missingIn(counters, COUNTED_WITH_ARBITER), 'what never came about').to.deep.equal([]);
  });

  it('keep those promises to the gateways of a search, whose commands the primary runs', async () => {
    const plan = searchPlan('failover');
    const { failures, counters } = await runCampaign({
      ...WORLD,
      profile: 'failover',
      seeds: GATEWAY_SEEDS,
      plan,
    });
    const flags = ` --failover --plan '${JSON.stringify(plan)}'`;
    expect(failures.map((failure) => describeFailure(failure, flags))).to.deep.equal([]);
    expect(
      missingIn(counters, ['nearCacheHits', 'reservations', 'fills', 'boundedReads', 'checkedWatches']),
    ).to.deep.equal([]);
  });

  for (const [profile, flags] of [
    ['default', ' --archive'],
    ['failover', ' --failover --archive'],
  ] as const) {
    it(`restore all that their archive offers, whatever befalls them and their store (${profile})`, async () => {
      const { failures, counters } = await runCampaign({
        ...WORLD,
        profile,
        seeds: ARCHIVE_SEEDS,
        plan: { archive: {} },
      });
      expect(failures.map((failure) => describeFailure(failure, flags))).to.deep.equal([]);
      expect(missingIn(counters, ['restoresByTime', 'restoresByPosition', 'archiveDeletes'])).to.deep.equal(
        [],
      );
    });
  }

  for (const [what, plan] of CHANGES) {
    it(`find them kept where ${what}`, async () => {
      const { failures } = await runCampaign({ ...WORLD, seeds: CHANGES_SEEDS, plan });
      expect(
        failures.map((failure) => describeFailure(failure, ` --plan '${JSON.stringify(plan)}'`)),
      ).to.deep.equal([]);
    });
  }
});
