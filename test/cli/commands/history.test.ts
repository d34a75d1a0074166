import { PassThrough } from 'node:stream';
import { expect } from 'chai';
import { Command } from 'commander';
import { addHistoryCommand } from '../../../lib/cli/commands/history.ts';
import { localTime } from '../../../lib/cli/terminal/local-time.ts';
import type { HistoryLine } from '../../../lib/protocol/history-document.ts';
import { type FakeNode, startFakeNode } from '../../client/admin/fake-node.ts';
import { rejectionOf } from '../../env/rejection.ts';
import { type TestContext, createTestContext } from '../test-context.ts';

const TIME = '2027-01-05T09:30:00.000Z';
const ENTRIES: readonly HistoryLine[] = [
  { type: 'delete', position: '1.c04d-90', time: TIME },
  { type: 'set', position: '1.c04d-42', time: TIME, value: 'x'.repeat(300) },
  { type: 'gap', after: '1.c04d-9', through: '1.c04d-20' },
  { type: 'set', position: '1.c04d-7', time: null, value: 'new', expires: TIME },
];
const DONE = { type: 'done', count: 3, since: TIME, next: null, earliest: '1.c04d-7' } as const;

describe('shiplog history', () => {
  let node: FakeNode;
  let context: TestContext;
  let lines: readonly HistoryLine[];

  beforeEach(async () => {
    lines = [{ type: 'progress', position: '1.c04d-99' }, ...ENTRIES, DONE];
    node = await startFakeNode((_request, response) => response.end(asJsonLines(lines)));
    context = createTestContext({ SHIPLOG_URL: node.url });
  });
  afterEach(async () => {
    await context.environment.transport.close();
    await node.close();
  });

  async function history(...args: readonly string[]): Promise<void> {
    const program = new Command('shiplog').exitOverride();
    const results = new PassThrough().on('data', (chunk) => context.terminal.write(String(chunk)));
    addHistoryCommand(program, context, results);
    await program.parseAsync(['history', 'order/7', ...args], { from: 'user' });
  }

  it('lists writes and gaps, and says how to put a value back', async () => {
    await history();
    expect(node.requests).to.deep.equal(['GET /status', 'GET /history/order%2F7?limit=20&bytes=base64']);
    expect(context.said.stdout.split('\n')).to.deep.equal([
      'time\tposition\tchange\tvalue',
      `${localTime(TIME)}\t1.c04d-90\tdeleted\t`,
      `${localTime(TIME)}\t1.c04d-42\tset\t${'x'.repeat(200)}…`,
      '-\t1.c04d-20\tgap\twrites after 1.c04d-9 and up to here are not known',
      `earlier\t1.c04d-7\tset\tnew (expires ${localTime(TIME)})`,
      '',
    ]);
    expect(context.said.stderr).to.include('shiplog undo --key order/7 --to POSITION');
    expect(context.said.stderr).not.to.include('no further');
  });

  it('names the position to use for a value that is older than an undo can go back', async () => {
    lines = [...ENTRIES, { ...DONE, earliest: '1.c04d-20' }];
    await history();
    expect(context.said.stderr).to.include('An undo goes back no further than 1.c04d-20.');
  });

  it('suggests no undo if none is possible', async () => {
    lines = [...ENTRIES, { ...DONE, earliest: null }];
    await history();
    expect(context.said.stderr).to.include("An undo can't go back").and.not.include('--to POSITION');
  });

  it('prints whole values with --json', async () => {
    await history('--json');
    expect(context.said).to.deep.equal({ stdout: asJsonLines(ENTRIES), stderr: '' });
  });

  it('prints the command for older writes', async () => {
    lines = [ENTRIES[0]!, { ...DONE, count: 1, next: '1.c04d-89' }];
    await history('--limit', '1', '--until', '1s ago');
    expect(node.requests).to.deep.equal([
      'GET /status',
      'GET /history/order%2F7?limit=1&until=1000ms%20ago&bytes=base64',
    ]);
    expect(context.said.stderr).to.include('shiplog history order/7 --until 1.c04d-89');
  });

  it('fails with not-found if no write is known', async () => {
    lines = [{ ...DONE, count: 0 }];
    expect(await rejectionOf(history())).to.include({ code: 'not-found' });
  });

  it('shows what it has found before a failure, and fails', async () => {
    lines = [ENTRIES[0]!, { type: 'failed', code: 'archive-damaged', message: 'log/7 is missing' }];
    expect(await rejectionOf(history())).to.include({ code: 'archive-damaged' });
    expect(context.said.stdout).to.include('1.c04d-90');
  });

  it('fails if the list ends early', async () => {
    lines = ENTRIES;
    expect(await rejectionOf(history('--json'))).to.include({ code: 'peer-protocol' });
  });
});

function asJsonLines(lines: readonly HistoryLine[]): string {
  return lines.map((line) => `${JSON.stringify(line)}\n`).join('');
}
