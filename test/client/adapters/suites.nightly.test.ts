/**
 * These tests run the unchanged test suites of Keyv and abstract-level against a primary and a replica.
 * suites/package.json names the versions of the suites.
 */
import { execFile } from 'node:child_process';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { expect } from 'chai';
import { TestCluster } from '../../support/cluster.ts';

const SUITES = join(import.meta.dirname, 'suites');

interface VitestReport {
  readonly testResults: readonly {
    readonly assertionResults: readonly {
      readonly ancestorTitles: readonly string[];
      readonly title: string;
      readonly status: string;
    }[];
  }[];
}

describe('the published suite', () => {
  let cluster: TestCluster;
  before(async () => {
    cluster = await TestCluster.create();
    await promisify(execFile)('npm', [
      'ci',
      '--prefix',
      SUITES,
      '--ignore-scripts',
      '--no-audit',
      '--no-fund',
      '--prefer-offline',
    ]);
    await cluster.startPair();
  });
  after(() => cluster.dispose());

  /**
   * Runs a suite in a child process, which sends its reads to the replica.
   * @returns the output of the process, even if the process fails.
   */
  function run(...args: readonly string[]): Promise<string> {
    const env = {
      ...process.env,
      URLS: cluster.nodes
        .map(({ url }) => url)
        .toReversed()
        .join(),
    };
    return new Promise((resolve) =>
      execFile(process.execPath, args, { cwd: SUITES, env, maxBuffer: 1 << 26 }, (_error, stdout, stderr) =>
        resolve(stdout || stderr),
      ),
    );
  }

  it('of abstract-level passes', async () => {
    const output = await run('level.js');
    expect(output.match(/^not ok [^]*?\.\.\.$|^ok .*# SKIP.*/gim) ?? []).to.deep.equal([]);
    const passed = Number(/^# pass +(\d+)\n\n# ok$/m.exec(output)?.[1]);
    expect(passed, output.slice(-1_000)).to.be.above(4_000);
    process.stdout.write(`      ${passed} assertions\n`);
  });

  it('of Keyv passes with Keyv 5, and with Keyv 6 all of it that Keyv 6 passes on a Map', async () => {
    const { testResults } = JSON.parse(
      await run(
        'node_modules/vitest/vitest.mjs',
        'run',
        '--reporter=json',
        '--testTimeout=60000',
        '--hookTimeout=60000',
      ),
    ) as VitestReport;
    const tests = testResults.flatMap(({ assertionResults }) => assertionResults);
    const failed = Object.groupBy(
      tests.filter(({ status }) => status !== 'passed'),
      ({ ancestorTitles }) => ancestorTitles.join(),
    );
    const titlesOf = (group: string): readonly string[] => failed[group]?.map(({ title }) => title) ?? [];
    expect(tests.length).to.be.above(100);
    expect([...titlesOf('keyv 5'), ...titlesOf('')]).to.deep.equal([]);
    expect(titlesOf('keyv 6')).to.deep.equal(titlesOf('keyv 6 on a Map'));
    process.stdout.write(
      `      ${tests.length} tests; Keyv 6 fails on any store: ${titlesOf('keyv 6').join('; ')}\n`,
    );
  });
});
