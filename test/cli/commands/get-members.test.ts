/** These tests run the command in this process, against a real node. */
import { PassThrough } from 'node:stream';
import { expect } from 'chai';
import { Command } from 'commander';
import { addGetCommand } from '../../../lib/cli/commands/get.ts';
import { Terminal } from '../../../lib/cli/terminal/terminal.ts';
import { connect } from '../../../lib/client/index.ts';
import { headOf } from '../../../lib/protocol/collection-mark.ts';
import { type NodeProcess, TestCluster } from '../../support/cluster.ts';
import { collectionOf } from '../../support/paged-collection.ts';
import { createTestContext } from '../test-context.ts';

const SMALL = `${headOf('hash')}[ ["name","Ann\\u001b[2J"], ["token",{"base64":"/wBvaw=="}] ]}`;
const DAMAGED = `${headOf('hash')}[\n["visits",8]\n]}`;
const { head, pages } = collectionOf('large', ['a']);

describe('get of a Redis collection (slow)', () => {
  let cluster: TestCluster;
  let node: NodeProcess;

  before(async () => {
    cluster = await TestCluster.create();
    node = await cluster.start('primary');
    const rows = [head, ...pages, { key: 'small', value: SMALL }, { key: 'damaged', value: DAMAGED }];
    await connect(node.url).batch(rows.map(({ key, value }) => ({ set: key, value })));
  });
  after(() => cluster.dispose());

  async function get(args: readonly string[], { isTTY = false } = {}): Promise<string> {
    const base = createTestContext({ SHIPLOG_URL: node.url });
    const { stderr, environment } = base;
    const stdout = Object.assign(new PassThrough(), { isTTY });
    const terminal = new Terminal({ stdout, stderr, environment: {}, clock: environment.clock });
    const program = new Command('shiplog').exitOverride();
    addGetCommand(program, { ...base, terminal });
    try {
      await program.parseAsync(['get', ...args], { from: 'user' });
    } finally {
      await environment.transport.close();
    }
    return String(stdout.read());
  }

  it('shows one member a line on a terminal, without control characters', async () => {
    expect(await get(['small'], { isTTY: true })).to.equal('name\tAnn\\u001b[2J\ntoken\t\\xff\\x00ok\n');
    expect(await get(['large'], { isTTY: true })).to.equal('a\n');
  });

  it('gives a pipe the exact bytes of a small one, and the same form of a large one', async () => {
    expect(await get(['small'])).to.equal(SMALL);
    expect(await get(['large'])).to.equal(`${headOf('set')}[\n"a"\n]}`);
  });

  it('adds the members to the stored value in JSON, unless only its facts are wanted', async () => {
    expect(JSON.parse(await get(['large', '--json']))).to.deep.include({
      value: head.value,
      type: 'set',
      members: ['a'],
    });
    expect(JSON.parse(await get(['large', '--json', '--meta']))).to.have.keys(
      'key',
      'position',
      'collection',
    );
  });

  it('prints the stored value of a damaged one', async () => {
    expect(await get(['damaged'], { isTTY: true })).to.equal(`${DAMAGED}\n`);
    expect(JSON.parse(await get(['damaged', '--json']))).to.have.keys('key', 'value', 'position');
  });
});
