/** These tests run the command in this process, against a real node. */
import { PassThrough } from 'node:stream';
import { expect } from 'chai';
import { Command } from 'commander';
import { addGetCommand } from '../../../lib/cli/commands/get.ts';
import { Terminal } from '../../../lib/cli/terminal/terminal.ts';
import { connect } from '../../../lib/client/index.ts';
import { typeMarkOf } from '../../../lib/protocol/collection-mark.ts';
import { rejectionOf } from '../../env/rejection.ts';
import { type CannedAnswer, FaultyLink } from '../../redis/faulty-link.ts';
import { type NodeProcess, TestCluster } from '../../support/cluster.ts';
import { collectionOf } from '../../support/paged-collection.ts';
import { createTestContext } from '../test-context.ts';

const SMALL = `${typeMarkOf('hash')}[ ["name","Ann\\u001b[2J"], ["token",{"base64":"/wBvaw=="}] ]}`;
const DAMAGED = `${typeMarkOf('hash')}[\n["visits",8]\n]}`;
const { root, pages } = collectionOf('large', ['a']);

describe('get of a Redis collection (slow)', () => {
  let cluster: TestCluster;
  let node: NodeProcess;

  before(async () => {
    cluster = await TestCluster.create();
    node = await cluster.start('primary');
    const rows = [root, ...pages, { key: 'small', value: SMALL }, { key: 'damaged', value: DAMAGED }];
    await connect(node.url).batch(rows.map(({ key, value }) => ({ set: key, value })));
  });
  after(() => cluster.dispose());

  async function get(args: readonly string[], { isTTY = false, url = node.url } = {}): Promise<string> {
    const base = createTestContext({ SHIPLOG_URL: url });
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
    expect(await get(['large'])).to.equal(`${typeMarkOf('set')}[\n"a"\n]}`);
  });

  it('adds the members to the stored value in JSON, unless only its facts are wanted', async () => {
    expect(JSON.parse(await get(['large', '--json']))).to.deep.include({
      value: root.value,
      type: 'set',
      members: ['a'],
    });
    expect(JSON.parse(await get(['large', '--json', '--meta']))).to.have.keys(
      'key',
      'position',
      'collection',
    );
  });

  for (const [name, answer] of Object.entries<CannedAnswer>({
    'a proxy that does not know the route': { status: 404, body: '<html>Not Found</html>' },
    'a proxy that answers with a page': { status: 200, body: '<html>Our shop</html>' },
    'a proxy that answers with other JSON': { status: 200, body: '{}' },
    'a proxy without a backend': { status: 503, body: '<html>Unavailable</html>' },
  })) {
    it(`fails behind ${name}, and prints no stored value in place of the members`, async () => {
      await using link = await FaultyLink.to(node);
      link.answers = (request) => (request.startsWith('GET /collection/') ? answer : undefined);
      const { message } = await rejectionOf(get(['large'], { url: link.url }));
      expect(message).to.include('/collection/');
    });
  }

  it('prints the stored value of a damaged one', async () => {
    expect(await get(['damaged'], { isTTY: true })).to.equal(`${DAMAGED}\n`);
    expect(JSON.parse(await get(['damaged', '--json']))).to.have.keys('key', 'value', 'position');
  });
});
