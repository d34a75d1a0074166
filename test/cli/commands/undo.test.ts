import type { ServerResponse } from 'node:http';
import { expect } from 'chai';
import { Command } from 'commander';
import { addUndoCommand } from '../../../lib/cli/commands/undo.ts';
import { localTime } from '../../../lib/cli/terminal/local-time.ts';
import type { UndoDone } from '../../../lib/protocol/undo-document.ts';
import { type FakeNode, answerProblem, startFakeNode } from '../../client/admin/fake-node.ts';
import { rejectionOf } from '../../env/rejection.ts';
import { type TestContext, createTestContext, until } from '../test-context.ts';

const NO_KEYS = { restored: 0, reverted: 0, deleted: 0, unchanged: 0, expired: 0, kept: 0 };
const TO_TIME = '2027-01-05T09:30:00.000Z';
const PREVIEW: UndoDone = {
  type: 'done',
  isDryRun: true,
  to: '1.c04d-10',
  toTime: TO_TIME,
  until: '1.c04d-50',
  positionBefore: '1.c04d-50',
  position: '1.c04d-50',
  counts: { ...NO_KEYS, restored: 12, deleted: 1, unchanged: 4, expired: 2 },
  samples: [
    { key: 'order/7', outcome: 'restored', current: null, old: { value: 'paid\n', isTruncated: true } },
  ],
};
const DONE = { ...PREVIEW, isDryRun: false, positionBefore: '1.c04d-55', position: '1.c04d-68' };
const HALF_WAY = { ...DONE, type: 'progress', phase: 'writing', counts: { ...NO_KEYS, restored: 5 } };
const ORDERS = ['--prefix', 'order/', '--to', '5min ago'];

describe('shiplog undo', () => {
  let node: FakeNode;
  let context: TestContext;
  let preview: object;
  let carryOut: (response: ServerResponse) => void;

  beforeEach(async () => {
    preview = PREVIEW;
    carryOut = (response) => response.end(lineOf(HALF_WAY) + lineOf({ type: 'new' }) + lineOf(DONE));
    node = await startFakeNode((request, response) => {
      if (request.url!.includes('dry-run=true')) response.end(lineOf(preview));
      else carryOut(response);
    });
    context = createTestContext({ SHIPLOG_URL: node.url });
  });
  afterEach(async () => {
    await context.environment.transport.close();
    await node.close();
  });

  async function undo(...args: readonly string[]): Promise<void> {
    const program = new Command('shiplog').exitOverride().configureOutput({ writeErr: () => {} });
    addUndoCommand(program, context);
    await program.parseAsync(['undo', ...args], { from: 'user' });
  }

  function answerAtTerminal(answer: string): void {
    Object.assign(context.stderr, { isTTY: true });
    Object.assign(context.stdin, { isTTY: true }).end(answer);
  }

  it('shows counts and samples in a dry run, and the command that carries it out', async () => {
    await undo(...ORDERS, '--dry-run', '--yes');
    expect(node.requests).to.deep.equal([
      'POST /undo?prefix=order%2F&to=300000ms%20ago&dry-run=true&bytes=base64',
    ]);
    expect(context.said.stderr.split('\n')).to.deep.equal([
      `This takes the keys that begin with "order/" back to ${localTime(TO_TIME)} (position 1.c04d-10):`,
      '  12 to bring back (deleted since then)',
      '   1 to delete (created since then, or the old value has expired)',
      '   2 to leave out (the old value has expired)',
      'Nothing was changed. To do it: shiplog undo --prefix order/ --to 1.c04d-10 --until 1.c04d-50',
      '',
    ]);
    expect(context.said.stdout).to.include('order/7\tbring back\t(no key)\tpaid\\u000a…\n');
  });

  it('carries out exactly what the user has seen and confirmed', async () => {
    answerAtTerminal('y\n');
    await undo(...ORDERS);
    expect(node.requests[1]).to.equal('POST /undo?prefix=order%2F&to=1.c04d-10&until=1.c04d-50&bytes=base64');
    expect(context.said.stderr).to.include('Change 13 keys? [y/N]').and.include('writing: 5 of 13 keys');
    expect(context.said.stderr).to.include('OK, 13 keys changed');
    expect(context.exitCode).to.equal(undefined);
  });

  it('changes nothing if the user says no', async () => {
    answerAtTerminal('\n');
    await undo(...ORDERS);
    expect(node.requests).to.have.length(1);
    expect(context.exitCode).to.equal(1);
  });

  it('does not ask if there is nothing to change, and suggests an earlier moment', async () => {
    preview = { ...PREVIEW, counts: NO_KEYS, samples: [] };
    answerAtTerminal('y\n');
    await undo(...ORDERS);
    expect(node.requests).to.have.length(1);
    expect(context.said.stderr).to.include('give an earlier --to').and.not.include('[y/N]');
  });

  it('suggests no earlier moment if the keys are back already, as after a repeated undo', async () => {
    carryOut = (response) => response.end(lineOf({ ...DONE, counts: { ...NO_KEYS, unchanged: 13 } }));
    await undo(...ORDERS, '--yes');
    expect(context.said.stderr).to.include('13 already as they were then').and.not.include('earlier --to');
  });

  it('prints a command that takes the undo back on the same node', async () => {
    await undo('--key', "it's", '--to', '1.c04d-10', '--yes', '--ack', '1', '--url', node.url);
    expect(node.requests).to.deep.equal(["POST /undo?key=it's&to=1.c04d-10&ack=1&bytes=base64"]);
    expect(context.said.stderr).to.include(
      `To take this undo back: shiplog undo --key 'it'\\''s' --to 1.c04d-55 --until 1.c04d-68 --ack 1 --url ${node.url}\n`,
    );
  });

  it('prints only the report with --json', async () => {
    await undo('--all', '--to', '1.c04d-10', '--yes', '--json');
    const { type: _type, ...report } = DONE;
    expect(node.requests).to.deep.equal(['POST /undo?all=yes&to=1.c04d-10&bytes=base64']);
    expect(JSON.parse(context.said.stdout)).to.deep.equal(report);
    expect(context.said.stderr).to.equal('');
  });

  for (const [args, advice] of [
    [['--to', '5min ago', '--yes'], 'say which keys'],
    [['order/', '--to', '5min ago', '--yes'], 'write --prefix order/ or --key order/'],
    [['--prefix', '', '--to', '5min ago', '--yes'], 'use --all'],
    [['--prefix', 'order/', '--yes'], 'say how far to go back'],
    [[...ORDERS, '--all', '--yes'], 'cannot be used with'],
    [ORDERS, 'add --dry-run to see what would change, or --yes'],
  ] as const) {
    it(`sends no request, and says "${advice}"`, async () => {
      expect(String(await rejectionOf(undo(...args)))).to.include(advice);
      expect(node.requests).to.deep.equal([]);
    });
  }

  describe('that does not finish', () => {
    function expectWaysOn(reason: string): void {
      expect(context.said.stderr).to.include(`the undo did not finish: ${reason}`);
      expect(context.said.stderr).to.include(
        'It has changed at least 5 keys.\n' +
          'To finish it: shiplog undo --prefix order/ --to 1.c04d-10 --until 1.c04d-50\n' +
          'To take it back: shiplog undo --prefix order/ --to 1.c04d-55 --until END\n',
      );
      expect(context.exitCode).to.equal(6);
    }

    it('says how to go on after the node has failed', async () => {
      const failed = { ...HALF_WAY, type: 'failed', code: 'not-primary', message: 'no longer the primary' };
      carryOut = (response) => response.end(lineOf(failed));
      await undo(...ORDERS, '--yes', '--json');
      expectWaysOn('no longer the primary');
      expect(JSON.parse(context.said.stdout)).to.include({ error: 'no longer the primary' });
    });

    it('says how to go on after the response has ended early', async () => {
      carryOut = (response) => response.end(lineOf(HALF_WAY));
      await undo(...ORDERS, '--yes');
      expectWaysOn('the answer ended too early');
    });

    it('says how to go on after Ctrl-C', async () => {
      carryOut = (response) => response.write(lineOf(HALF_WAY));
      answerAtTerminal('y\n');
      const running = undo(...ORDERS);
      await until(() => context.said.stderr.includes('writing: 5'));
      context.signal();
      await running;
      expectWaysOn('it was interrupted');
    });

    it('says that the outcome is unknown if no report has come', async () => {
      carryOut = (response) => response.destroy();
      expect(await rejectionOf(undo(...ORDERS, '--yes'))).to.include({ code: 'outcome-unknown' });
    });

    it('passes a refusal on', async () => {
      carryOut = (response) => answerProblem(response, 410, 'not-archived');
      const error = await rejectionOf(undo(...ORDERS, '--yes'));
      expect(error).to.include({ code: 'not-archived' });
      expect(String(error)).to.include('Nothing was changed').and.include('shiplog history KEY');
    });

    it('asks nothing after a preview that has failed', async () => {
      preview = { ...PREVIEW, type: 'failed', code: 'archive-damaged', message: 'log/7 is missing' };
      answerAtTerminal('y\n');
      expect(await rejectionOf(undo(...ORDERS))).to.include({
        code: 'archive-damaged',
        message: 'log/7 is missing\nNothing was changed.',
      });
    });

    it("does not take another server's answer for a report", async () => {
      preview = { type: 'done' };
      expect(await rejectionOf(undo(...ORDERS, '--dry-run'))).to.include({ code: 'peer-protocol' });
    });
  });
});

function lineOf(document: object): string {
  return `${JSON.stringify(document)}\n`;
}
