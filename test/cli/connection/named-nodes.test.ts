import { PassThrough } from 'node:stream';
import { expect } from 'chai';
import { resolveNamedNodes, resolveNode } from '../../../lib/cli/connection/named-nodes.ts';
import { type ProgramOptions, createProgram } from '../../../lib/cli/program.ts';
import { type FakeNode, startFakeNode, tableRoute } from '../../client/admin/fake-node.ts';
import { type TestContext, createTestContext } from '../test-context.ts';

describe("a node's name on the command line", () => {
  let listed: FakeNode;
  let context: TestContext;

  beforeEach(async () => {
    const members = [
      { nodeId: '1', name: 'second', url: 'http://127.0.0.1:2' },
      { nodeId: '2', name: 'twin', url: 'http://127.0.0.1:3' },
      { nodeId: '3', name: 'twin', url: 'http://127.0.0.1:4' },
    ];
    listed = await startFakeNode(tableRoute({ status: { members } }));
    context = createTestContext({ SHIPLOG_URL: listed.url });
  });
  afterEach(async () => {
    await context.environment.transport.close();
    await listed.close();
  });

  /** Returns the arguments and options with which the command would run. */
  async function inputOf(words: readonly string[]): Promise<string> {
    const options = { useClientFiles() {}, results: new PassThrough() } as unknown as ProgramOptions;
    const program = await createProgram(context, options, words[0]);
    const [command] = program.commands;
    const running = command!.commands.find((each) => each.name() === words[1]) ?? command!;
    running.action(() => resolveNamedNodes(context, running));
    await program.parseAsync(words, { from: 'user' });
    return JSON.stringify([running.processedArgs, running.opts()]);
  }

  for (const line of [
    'promote second',
    'rejoin second',
    'snapshot save --url second file',
    'bench second',
    'status second',
    'top second',
    'get key --url second',
    'redis --url second',
  ]) {
    it(`means that node in \`${line}\``, async () => {
      expect(await inputOf(line.split(' '))).to.include('"http://127.0.0.1:2"');
    });
  }

  it('is refused if two nodes have it', async () => {
    const error = await resolveNode(context, 'twin').catch((error: unknown) => error);
    expect(String(error)).to.include('http://127.0.0.1:3, http://127.0.0.1:4');
  });

  it('counts as a host if no member has it', async () => {
    expect(await resolveNode(context, 'third')).to.equal(`http://third:${listed.port}`);
  });

  it('is not looked up for a URL or a host with a port', async () => {
    for (const node of ['http://second:5', 'second:5']) {
      expect(await resolveNode(context, node)).to.equal('http://second:5');
    }
    expect(listed.requests).to.deep.equal([]);
  });
});
