import { mkdtempDisposableSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect } from 'chai';
import { type Release, checkOut, isInHistory, releases } from '../../support/previous-version.ts';
import { LAUNCHER } from '../../support/program.ts';
import { skipNaming } from '../../support/requires.ts';
import { type Difference, differencesBetween, mismatches, tableDifferences } from './differences.ts';
import { INTENDED_DIFFERENCES, INTENDED_SINCE } from './intended-differences.ts';
import { type Observation, observe } from './observe.ts';
import { type TableCosts, measureTable } from './table-costs.ts';

const CHECKOUT = 'this checkout';
type Build = Release | typeof CHECKOUT;

interface Run {
  readonly calls: readonly Observation[];
  readonly table: TableCosts;
}

describe('ordinary workloads', () => {
  const previous = releases()[0]!;
  const earlier = chosenBy('EARLIER_COMMIT') ?? previous;
  const later = chosenBy('LATER_COMMIT') ?? CHECKOUT;
  const isDefaultPair = earlier === previous && later === CHECKOUT;

  it(`differ only as intended between ${nameOf(earlier)} and ${nameOf(later)}`, async function () {
    if (isDefaultPair) {
      expect(INTENDED_SINCE, 'begin a new list in intended-differences.ts').to.equal(previous.version);
    }
    const lines = mismatches(await compare(this, earlier, later), isDefaultPair ? INTENDED_DIFFERENCES : []);
    if (lines.length > 0) expect.fail(`the releases differ:\n${lines.join('\n')}`);
  });
});

function chosenBy(variable: string): Release | undefined {
  const commit = process.env[variable];
  if (commit === undefined || commit === '') return undefined;
  const release = { version: commit, commit };
  if (!isInHistory(release)) {
    throw new Error(`${variable} is ${commit}, expected a commit of this repository`);
  }
  return release;
}

function nameOf(build: Build): string {
  return build === CHECKOUT ? build : build.version;
}

async function compare(context: Mocha.Context, earlier: Build, later: Build): Promise<readonly Difference[]> {
  for (const build of [earlier, later]) {
    if (build !== CHECKOUT && !isInHistory(build)) {
      skipNaming(context, `needs commit ${build.commit}, which a shallow clone lacks`);
    }
  }
  const [before, after] = [run(earlier), run(later)];
  // If one run fails, the other must still end its processes before the test ends.
  await Promise.allSettled([before, after]);
  const [was, is] = [await before, await after];
  return [...differencesBetween(was.calls, is.calls), ...tableDifferences(was.table, is.table)];
}

async function run(build: Build): Promise<Run> {
  using directory = mkdtempDisposableSync(join(tmpdir(), 'shiplog-release-'));
  try {
    const program = build === CHECKOUT ? LAUNCHER : checkOut(build, directory.path);
    return { calls: await observe(program), table: await measureTable(program) };
  } catch (error) {
    throw new Error(`the workloads did not finish on ${nameOf(build)}: ${String(error)}`, { cause: error });
  }
}
