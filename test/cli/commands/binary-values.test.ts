/** These tests run the commands in this process, against a real node. */
import { readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { PassThrough } from 'node:stream';
import { expect } from 'chai';
import { Command } from 'commander';
import { addEditCommand } from '../../../lib/cli/commands/edit.ts';
import { addGetCommand } from '../../../lib/cli/commands/get.ts';
import { addHistoryCommand } from '../../../lib/cli/commands/history.ts';
import { addKeysCommand } from '../../../lib/cli/commands/keys.ts';
import { addSalvageCommand } from '../../../lib/cli/commands/salvage.ts';
import { addSetCommand } from '../../../lib/cli/commands/set.ts';
import { addUndoCommand } from '../../../lib/cli/commands/undo.ts';
import { addWatchCommand } from '../../../lib/cli/commands/watch.ts';
import { Terminal } from '../../../lib/cli/terminal/terminal.ts';
import { type Client, connect } from '../../../lib/client/index.ts';
import { rejectionOf } from '../../env/rejection.ts';
import { type NodeProcess, TestCluster } from '../../support/cluster.ts';
import { shiplog } from '../shiplog-process.ts';
import { createTestContext } from '../test-context.ts';
import { writeSample } from '../../tools/salvage/salvage-sample.ts';

const PNG = Buffer.from('89504e470d0a1a0a001b', 'hex');
const BASE64 = PNG.toString('base64');
const DESCRIBED = '(binary, 10 bytes: 89 50 4e 47 0d 0a 1a 0a …)';

interface RunOptions {
  readonly stdin?: Buffer;
  readonly isTerminal?: boolean;
  /** If true, the command gets a signal as soon as it has printed something. */
  readonly stopsAtOutput?: boolean;
}

describe('a binary value (slow)', () => {
  let cluster: TestCluster;
  let node: NodeProcess;
  let db: Client;

  before(async () => {
    cluster = await TestCluster.create();
    node = await cluster.start('primary');
    db = connect(node.url);
    await db.set('logo', PNG);
  });
  after(() => cluster.dispose());

  /** Runs a command, and returns its standard output. */
  async function run(args: readonly string[], options: RunOptions = {}): Promise<Buffer> {
    const base = createTestContext({ SHIPLOG_URL: node.url, EDITOR: 'true' });
    const chunks: Buffer[] = [];
    const stdout = Object.assign(new PassThrough(), { isTTY: options.isTerminal === true });
    stdout.on('data', (chunk: Buffer) => {
      chunks.push(chunk);
      if (options.stopsAtOutput === true) base.signal();
    });
    const { stderr, environment } = base;
    const context = {
      ...base,
      terminal: new Terminal({ stdout, stderr, environment: {}, clock: environment.clock }),
    };
    const program = new Command('shiplog').exitOverride();
    const commands = [
      addGetCommand,
      addSetCommand,
      addKeysCommand,
      addWatchCommand,
      addEditCommand,
      addHistoryCommand,
      addUndoCommand,
      addSalvageCommand,
    ];
    for (const add of commands) add(program, context, stdout);
    base.stdin.end(options.stdin);
    try {
      await program.parseAsync(args, { from: 'user' });
    } finally {
      await environment.transport.close();
    }
    return Buffer.concat(chunks);
  }

  it('goes from standard input to a pipe unchanged', async () => {
    await run(['set', 'piped', '-'], { stdin: PNG });
    expect(await run(['get', 'piped'])).to.deep.equal(PNG);
  });

  it('is described on a terminal and in tables', async () => {
    expect(String(await run(['get', 'logo'], { isTerminal: true }))).to.equal(`${DESCRIBED}\n`);
    const watched = await run(['watch', 'logo', '--initial'], { stopsAtOutput: true });
    expect(String(watched)).to.equal(`set     logo  ${DESCRIBED}\n`);
    expect(String(await run(['history', 'logo']))).to.include(`\tset\t${DESCRIBED}\n`);
    const { stdout } = await shiplog(['wal', 'dump', node.dataDirectory, '--values']);
    expect(stdout).to.include(`\tput\tlogo\t10\t${DESCRIBED}\n`);
  });

  for (const args of [['get'], ['keys', '--values'], ['history'], ['watch', '--initial']]) {
    it(`is base64 in the JSON of ${args[0]}`, async () => {
      const output = await run([...args, 'logo', '--json'], { stopsAtOutput: true });
      expect(JSON.parse(String(output)))
        .to.include({ base64: BASE64 })
        .and.not.have.property('value');
    });
  }

  it('reaches the command of watch --exec unchanged', async () => {
    const file = join(cluster.directory, 'received');
    const ending = await rejectionOf(
      run(['watch', 'logo', '--initial', '--exec', `cat > '${file}'; exit 3`]),
    );
    expect(String(ending)).to.include('exit code 3');
    expect(await readFile(file)).to.deep.equal(PNG);
  });

  it('is not opened in an editor', async () => {
    expect(String(await rejectionOf(run(['edit', 'logo'])))).to.include('`shiplog get logo > FILE`');
  });

  it('makes edit suggest commands that call the same node', async () => {
    const { stderr } = await shiplog(['edit', 'logo', '--url', node.url]);
    expect(stderr).to.include(`shiplog get logo --url ${node.url} > FILE`);
    expect(stderr).to.include(`shiplog set logo --url ${node.url} - < FILE`);
  });

  it('shows in the preview of an undo, and comes back', async () => {
    const { position } = await db.set('undone', PNG);
    await db.set('undone', 'text');
    const undo = ['undo', '--key', 'undone', '--to', position!];
    expect(String(await run([...undo, '--dry-run']))).to.include('text\t(binary: 89 50 4e 47 0d 0a 1a 0a …)');
    await run([...undo, '--yes']);
    expect(await run(['get', 'undone'])).to.deep.equal(PNG);
  });

  it('is compared with a salvage file by its bytes, and written back', async () => {
    await db.set('similar', Buffer.from(PNG).fill(0x88, 0, 1));
    await writeSample(cluster.directory, {
      header: { clusterId: (await node.status()).clusterId },
      operations: ['logo', 'similar', 'lost'].map((key) => ['put', key, PNG] as const),
    });
    const directory = ['--data-dir', cluster.directory];
    const rows = String(await run(['salvage', 'show', ...directory]))
      .trimEnd()
      .split('\n')
      .slice(1);
    expect(rows.map((row) => row.split('\t').slice(0, 4))).to.deep.equal([
      ['in place', 'put', 'logo', DESCRIBED],
      ['superseded', 'put', 'similar', DESCRIBED],
      ['absent now', 'put', 'lost', DESCRIBED],
    ]);
    await run(['salvage', 'apply', '--absent', '--yes', ...directory]);
    expect(await run(['get', 'lost'])).to.deep.equal(PNG);
  });
});
