import { PassThrough, Readable } from 'node:stream';
import { expect } from 'chai';
import { Command } from 'commander';
import { addHistoryCommand } from '../../../lib/cli/commands/history.ts';
import { addImportCommand } from '../../../lib/cli/commands/import.ts';
import { addKeysCommand } from '../../../lib/cli/commands/keys.ts';
import { addUndoCommand } from '../../../lib/cli/commands/undo.ts';
import { localTime } from '../../../lib/cli/terminal/local-time.ts';
import { connect } from '../../../lib/client/index.ts';
import { type NodeProcess, TestCluster, eventually } from '../../support/cluster.ts';
import { createTestContext } from '../test-context.ts';

describe('the way back from a mistake, with a real node', () => {
  let cluster: TestCluster;
  let node: NodeProcess;

  before(async () => {
    cluster = await TestCluster.create();
    node = await cluster.start('primary');
  });
  after(() => cluster.dispose());

  /** Runs a command in this process, and returns its messages. */
  async function shiplog(line: string, input: string | AsyncIterable<string> = ''): Promise<string> {
    const context = createTestContext({ SHIPLOG_URL: node.url });
    const program = new Command('shiplog').exitOverride();
    for (const add of [addUndoCommand, addImportCommand, addKeysCommand, addHistoryCommand]) {
      add(program, context, new PassThrough());
    }
    Readable.from(input).pipe(context.stdin);
    await program.parseAsync(line.split(' '), { from: 'user' });
    await context.environment.transport.close();
    return context.said.stderr;
  }

  const takeBack = (said: string) => shiplog(`${/ back: shiplog (.*)/.exec(said)![1]} --yes`);
  const valuesOf = (...keys: string[]) => Promise.all(keys.map((key) => node.get(key)));
  const position = async () => (await node.status()).positions.visible;

  for (const [range, flags] of [
    ['a', '--prefix a'],
    ['--from a1 --before a3', '--from-key a1 --before-key a3'],
    ['--all', '--all'],
  ]) {
    it(`is printed by "keys ${range} --delete", and keeps later writes`, async () => {
      for (const key of ['a1', 'a2']) await node.set(key, 'old');
      const said = await shiplog(`keys ${range} --delete --yes`);
      expect(said).to.include(`shiplog undo ${flags} --to`);
      await node.set('a2', 'later');
      await takeBack(said);
      expect(await valuesOf('a1', 'a2')).to.deep.equal(['old', 'later']);
    });
  }

  it('is printed by an import, for the prefix of its keys', async () => {
    await node.set('b1', 'old');
    const said = await shiplog(`import --url ${node.url}`, 'key,value\nb1,wrong\nb2,wrong\n');
    expect(said).to.include('--prefix b --to').and.include(`--url ${node.url}`);
    await takeBack(said);
    expect(await valuesOf('b1', 'b2')).to.deep.equal(['old', undefined]);
  });

  const lineOf = (key: string): string => `${JSON.stringify({ key, value: 'imported' })}\n`;

  it("leaves the prefix open if an import has another client's write among its keys", async () => {
    async function* input(): AsyncGenerator<string> {
      yield lineOf('apple').repeat(5_000);
      await eventually(async () => (await node.get('apple')) === 'imported');
      await node.set('order', 'theirs');
      yield lineOf('pear');
    }
    const said = await shiplog('import', input());
    expect(said).to.include('--prefix PREFIX --to').and.include('Other clients may have written');
    await takeBack(said);
    expect(await node.get('order')).to.equal('theirs');
  });

  it('covers neither the skipped lines of an import, nor the time before its first write', async () => {
    async function* input(): AsyncGenerator<string> {
      yield lineOf('skipped');
      await node.set('part/2', 'theirs');
      yield lineOf('part/1') + lineOf('part/3');
    }
    const said = await shiplog('import --skip 1', input());
    expect(said).to.include('--prefix part/ --to');
    await takeBack(said);
    expect(await valuesOf('part/1', 'part/2')).to.deep.equal([undefined, 'theirs']);
  });

  it('does not select all keys for the time between the attempts of an import', async () => {
    const to = await position();
    await node.set('between', 'theirs');
    const said = await shiplog(`import --skip 1 --undo-to ${to}`, lineOf('x') + lineOf('y'));
    expect(said).to.include(`--prefix PREFIX --to ${to}`);
  });

  it('is not printed if nothing was written', async () => {
    expect(await shiplog('keys none --delete --yes')).not.to.include('undo');
    expect(await shiplog('import --skip 1', '{"key":"a","value":"b"}\n')).not.to.include('undo');
  });

  for (const miss of ['early', 'late']) {
    it(`is printed by an undo whose moment is too ${miss}`, async () => {
      const to = miss === 'early' ? await position() : 'now';
      for (const key of [`${miss}1`, `${miss}2`]) await node.set(key, 'old');
      await shiplog(`keys ${miss} --delete --yes`);
      const said = await shiplog(`undo --prefix ${miss} --to ${to} --dry-run`);
      expect(said).to.include('Nothing to change').and.include(`deleted "${miss}1" and 1 more`);
      await takeBack(said);
      expect(await valuesOf(`${miss}1`, `${miss}2`)).to.deep.equal(['old', 'old']);
    });
  }

  it("leaves a client's lock with its holder, and says so in the preview", async () => {
    const to = await position();
    await using _lock = await connect([node.url]).lock('job');
    await node.set('c', 'wrong');
    expect(await shiplog(`undo --all --to ${to} --dry-run`)).to.include('1 to keep (locks;');
    await shiplog(`undo --all --to ${to} --yes`);
    expect(await valuesOf('lock/job', 'c')).to.deep.equal(['held', undefined]);
  });

  it('shows the times that were understood, also without a preview', async () => {
    await node.set('d', 'v');
    const until = `--until means ${localTime(9_000_000_000_000)}`;
    expect(await shiplog('undo --key d --to now --until @9000000000 --yes'))
      .to.include('--to means about')
      .and.include(until);
    expect(await shiplog('history d --until @9000000000')).to.include(until);
  });
});
