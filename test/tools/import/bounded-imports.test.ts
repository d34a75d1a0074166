import { PassThrough } from 'node:stream';
import { expect } from 'chai';
import { type ProgramOptions, createProgram } from '../../../lib/cli/program.ts';
import { type NodeProcess, TestCluster } from '../../support/cluster.ts';
import { createTestContext } from '../../cli/test-context.ts';

describe('an import under a bound of --evict', () => {
  let cluster: TestCluster;
  let node: NodeProcess;

  before(async () => {
    cluster = await TestCluster.create();
    node = await cluster.start('node', { evict: 'small/=4KiB,large/=1MiB,lasting/=4KiB,all/=4KiB,all' });
  });
  after(() => cluster.dispose());

  async function importUnder(prefix: string, fields: object, ...flags: readonly string[]): Promise<string> {
    const context = createTestContext({ SHIPLOG_URL: node.url });
    const rows = Array.from({ length: 8 }, (_, index) => ({ key: prefix + index, value: 'x'.repeat(1_000) }));
    context.stdin.end(rows.map((row) => JSON.stringify({ ...row, ...fields })).join('\n'));
    const options: Partial<ProgramOptions> = { useClientFiles() {}, results: new PassThrough() };
    const program = await createProgram(context, options as ProgramOptions, 'import');
    await program.parseAsync(['import', ...flags], { from: 'user' });
    await context.environment.transport.close();
    expect(context.exitCode, context.said.stderr).to.equal(undefined);
    return context.said.stderr;
  }

  it('says that the bound will evict, also with --json', async () => {
    expect(await importUnder('small/', { ttl: '1d' })).to.include(
      'the bound of small/ is 4.0 KiB, and the import wrote 7.9 KiB there',
    );
    expect(await importUnder('all/', {}, '--json')).to.include('the bound of all/');
  });

  it('says nothing of a bound that has room, or that may not evict the keys', async () => {
    expect(await importUnder('large/', { ttl: '1d' })).not.to.include('bound');
    expect(await importUnder('lasting/', {})).not.to.include('bound');
  });
});
