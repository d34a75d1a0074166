import { PassThrough } from 'node:stream';
import { expect } from 'chai';
import { Command } from 'commander';
import { addDuCommand } from '../../../lib/cli/commands/du.ts';
import { addKeysCommand } from '../../../lib/cli/commands/keys.ts';
import { addTopCommand } from '../../../lib/cli/commands/top.ts';
import { addWatchCommand } from '../../../lib/cli/commands/watch.ts';
import { type FakeNode, startFakeNode, tableRoute } from '../../client/admin/fake-node.ts';
import { type TestContext, createTestContext } from '../test-context.ts';

const LIST = 'https://db1:4455,https://db2:4455';

describe('a URL as an argument, as status takes it', () => {
  let nodes: FakeNode[];
  let urls: string[];
  let context: TestContext;

  beforeEach(async () => {
    nodes = await Promise.all(['a', 'b', 'c'].map((name) => startFakeNode(tableRoute({ name }))));
    urls = nodes.map(({ url }) => url);
    context = createTestContext({ SHIPLOG_URL: urls[0]! });
  });
  afterEach(async () => {
    await context.environment.transport.close();
    await Promise.all(nodes.map((node) => node.close()));
  });

  async function run(...args: readonly string[]): Promise<void> {
    const program = new Command('shiplog').exitOverride();
    for (const add of [addDuCommand, addKeysCommand, addTopCommand, addWatchCommand]) {
      add(program, context, new PassThrough());
    }
    await program.parseAsync(args, { from: 'user' });
  }

  /** The fake nodes refuse these calls, so their error shows that the command went on after any warning. */
  async function warningsOf(...args: readonly string[]): Promise<string> {
    expect(await run(...args).catch((error: unknown) => error)).to.include({ code: 'not-found' });
    return context.said.stderr;
  }

  it('names the nodes for top', async () => {
    const named = urls.slice(1);
    await run('top', named.join(','), '--json');
    const answers = JSON.parse(context.said.stdout) as { url: string }[];
    expect(answers.map(({ url }) => url)).to.have.members(named);
  });

  for (const command of ['du', 'keys', 'watch']) {
    it(`is a prefix for ${command}, which points to --url`, async () => {
      expect(await warningsOf(command, LIST)).to.equal(
        'the URL is taken as a prefix of keys; to name a node, put --url before it\n',
      );
    });
  }

  it('causes no warning beside --url, or if it looks like the address of a web page', async () => {
    expect(await warningsOf('du', LIST, '--url', urls[1]!)).to.equal('');
    for (const prefix of ['https://example.com', 'https://example.com:8443/a', 'user:42']) {
      expect(await warningsOf('du', prefix)).to.equal('');
    }
  });
});
