/** These tests run the programs in examples/ against a real primary and replica. */
import { execFile } from 'node:child_process';
import { globSync } from 'node:fs';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { expect } from 'chai';
import { TestCluster } from '../../support/cluster.ts';

const EXAMPLES = join(import.meta.dirname, '../../../examples');

const OUTPUTS = {
  'feature-flags.ts': [
    'flags: {"new-checkout":{"percent":10}}',
    'flags: {"new-checkout":{"percent":50}}',
    'flags: {}',
  ],
  'rate-limit.ts': [
    'east: allowed',
    'west: allowed',
    'east: allowed',
    'west: too many requests',
    'east: too many requests',
  ],
  'single-job.ts': [
    'sent the report',
    'skipped: the report is already sent',
    'skipped: the report is already sent',
  ],
};

describe('the examples (slow)', () => {
  let cluster: TestCluster;
  let urls: readonly string[];

  before(async () => {
    cluster = await TestCluster.create();
    urls = (await cluster.startPair()).map(({ url }) => url);
  });
  after(() => cluster.dispose());

  it('are all run, here or by web-app.long.test.ts', () => {
    expect(globSync('*.ts', { cwd: EXAMPLES })).to.have.members([...Object.keys(OUTPUTS), 'web-app.ts']);
  });

  for (const [name, lines] of Object.entries(OUTPUTS)) {
    it(`${name} prints the expected lines and exits`, async () => {
      const { stdout } = await promisify(execFile)(process.execPath, [join(EXAMPLES, name), ...urls], {
        timeout: 60_000,
      });
      expect(stdout.trimEnd().split('\n')).to.deep.equal(lines);
    });
  }
});
