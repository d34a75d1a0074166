import { expect } from 'chai';
import { SILENT_LOGGER } from '../../../lib/env/observe/logger.ts';
import type { BackgroundTask } from '../../../lib/write/background/background-task.ts';
import { Evictor } from '../../../lib/write/background/evictor.ts';
import { Expirer } from '../../../lib/write/background/expirer.ts';
import { MeteredPrefixes } from '../../../lib/write/background/metered-prefixes.ts';
import { PageSweeper } from '../../../lib/write/background/page-sweeper.ts';
import { effort } from '../../support/effort.ts';
import { commitSingle } from '../../support/execute.ts';
import { FakeClock } from '../../support/fake-clock.ts';
import { collectionOf } from '../../support/paged-collection.ts';
import { SeededRandom } from '../../support/seeded-random.ts';
import { CommitUnderTest } from '../commit-under-test.ts';

/** A job gets a clock of its own. So its timers can be counted, and a pass hangs while the store's time stands. */
function dependenciesOf({ gate: { store }, table, committer, groupCommit, warnings }: CommitUnderTest) {
  const logger = { ...SILENT_LOGGER, warn: (message: string) => void warnings.push(message) };
  return {
    store,
    table,
    committer,
    writes: groupCommit,
    logger,
    clock: new FakeClock(),
    isWritable: () => true,
  };
}

const UNREAD = { increment: () => {} };
const BROKEN_METERS = { prefixSizes: new Map(), meterPrefixes: () => Promise.reject(new Error('I/O error')) };

/** Each function returns a job, and the call that configures it if it has one. */
const TASKS: Record<
  string,
  (dependencies: ReturnType<typeof dependenciesOf>) => [BackgroundTask, (() => void)?]
> = {
  'the expirer': (dependencies) => [
    new Expirer({ ...dependencies, expired: UNREAD, isAlone: () => true, onSecond: () => {} }),
  ],
  'the sweeper': (dependencies) => [
    new PageSweeper({ ...dependencies, tidyRootsAt: () => undefined, swept: UNREAD }),
  ],
  'the evictor': (dependencies) => {
    const evictor = new Evictor({ ...dependencies, meters: new MeteredPrefixes(dependencies) });
    return [evictor, () => evictor.apply([{ prefix: 'cache/', boundBytes: 10, evictsAll: true }])];
  },
  'the count for quotas': (dependencies) => {
    const meters = new MeteredPrefixes({ ...dependencies, store: BROKEN_METERS });
    return [meters, () => meters.choose('quotas', ['cache/'])];
  },
};

/** Writes a key that expires, an orphaned page, and a key beyond the bound. */
async function writeWork(test: CommitUnderTest): Promise<void> {
  const writes = [
    commitSingle(test.groupCommit, { kind: 'timed-put', key: 'brief', value: 'v', expiry: { ttlMs: 1 } }),
    commitSingle(test.groupCommit, collectionOf('set', ['member']).pages[1]!),
    test.put('cache/entry', 'value'),
  ];
  await test.clock.until(Promise.all(writes));
  await test.clock.advance(10);
}

for (const [name, create] of Object.entries(TASKS)) {
  describe(`the loop of ${name}`, () => {
    it('has a timer only if it may have work, and none after a stop at any moment', async () => {
      for (let seed = 1; seed <= effort({ quick: 3, full: 20 }); seed += 1) {
        const random = new SeededRandom(seed);
        const test = await CommitUnderTest.create();
        const dependencies = dependenciesOf(test);
        const { clock } = dependencies;
        const [task, configure = () => {}] = create(dependencies);
        const steps: readonly (() => Promise<void> | void)[] = [
          () => task.wake(),
          configure,
          () => writeWork(test),
          () => test.clock.advance(10),
          () => clock.advance(random.below(12_000)),
        ];
        const stress = async (timerCountMax: number): Promise<void> => {
          for (let count = 0; count < 20; count += 1) {
            await random.pick(steps)();
            expect(clock.timerCount, `timers with seed ${seed}`).to.be.at.most(timerCountMax);
          }
        };

        await test.clock.until(test.put('plain', 'value'));
        task.wake();
        // Only a search tells the expirer whether it has work.
        expect(clock.timerCount, 'timers without work').to.equal(task instanceof Expirer ? 1 : 0);

        await writeWork(test);
        configure();
        task.wake();
        await clock.settle();
        expect(clock.timerCount, 'timers with work').to.equal(1);
        await stress(1);

        task.stop();
        const warnings = [...test.warnings];
        await stress(0);
        expect(test.warnings, `warnings with seed ${seed}`).to.deep.equal(warnings);
      }
    });
  });
}
