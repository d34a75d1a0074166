/**
 * Flips single bits in a node's table, one in each round, and judges the calls that follow. A call may fail, but it
 * must not succeed with a wrong result. `FLIP_SEEDS=17` or `FLIP_SEEDS=1-500` plays only those rounds.
 */
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect } from 'chai';
import { effort } from '../../support/effort.ts';
import { SeededRandom } from '../../support/seeded-random.ts';
import { type CallName, type Round, judgeCalls, playRound } from './flip-round.ts';
import { FlipTargets } from './flip-targets.ts';
import { inlineStoreThreads } from './inline-threads.ts';
import { ratesOf, shareOf, wrongResultsOf } from './rates.ts';
import { SampleTable } from './sample-table.ts';

/** The full run has 3,000 uniform flips and 1,000 aimed ones. */
const SEEDS = process.env['FLIP_SEEDS'] ?? effort({ quick: '1-64', full: '1-4000' });
/** Among the few rounds of a quick run, a single one is over 1 %. */
const WRONG_SHARE_MAX = effort({ quick: 0.05, full: 0.01 });

/** These may miss a key whose entry the index has lost. */
const INDEX_READS: readonly CallName[] = [
  'listing',
  'listing, reverse',
  'listing, delimiter',
  'listing, values',
  'count',
  'read',
];

describe('a node with a flipped bit in its table', function () {
  this.timeout(3_600_000);
  let directory: string;
  let threads: Disposable;
  let sample: SampleTable;
  const rounds: Round[] = [];

  before(async () => {
    directory = mkdtempSync(join(tmpdir(), 'shiplog-flips-'));
    threads = inlineStoreThreads();
    sample = await SampleTable.create(join(directory, 'data'));
    const targets = new FlipTargets(sample.path);
    const [first, last = first] = SEEDS.split('-').map(Number) as [number, number?];
    for (let seed = first; seed <= last; seed += 1) {
      rounds.push(await playRound(sample, targets, seed));
      for (const line of wrongResultsOf(rounds.slice(-1))) console.log(line);
    }
    console.log(ratesOf(rounds));
  });
  after(() => {
    threads[Symbol.dispose]();
    rmSync(directory, { recursive: true });
  });

  it('answers every call rightly without the flip', async () => {
    sample.reset();
    await using logged = await sample.start();
    const verdicts = await judgeCalls(logged, sample, new SeededRandom(1));
    expect(verdicts.filter(({ outcome }) => outcome !== 'right')).to.deep.equal([]);
  });

  it('reports no success for a wrong delete, flush, copy, eviction, expiry, undo or retry', () => {
    expect(wrongResultsOf(rounds, (call) => !INDEX_READS.includes(call))).to.deep.equal([]);
  });

  for (const call of INDEX_READS) {
    it(`gives a wrong "${call}" after under 1 % of the uniform flips`, () => {
      const uniform = rounds.filter(({ aim }) => aim === 'uniform');
      expect(shareOf(uniform, call, 'wrong')).to.be.below(WRONG_SHARE_MAX);
    });
  }
});
