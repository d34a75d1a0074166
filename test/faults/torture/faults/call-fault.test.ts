import { expect } from 'chai';
import { spawn } from 'node:child_process';
import { once } from 'node:events';

import { requires } from '../../../support/requires.ts';
import { CallInjection } from './call-fault.ts';
import { Workbench } from '../rig/workbench.ts';

/** Syncs the file again and again, and says what came of it. */
const SYNC_ON = `const fs = require('node:fs');
const file = fs.openSync(process.argv[1], 'w');
setInterval(() => { try { fs.fsyncSync(file); console.log('done'); } catch (error) { console.log(error.code); } }, 5);`;

describe('CallInjection', function () {
  let workbench: Workbench;

  before(function () {
    requires(this, 'strace', 'root');
  });
  beforeEach(() => {
    workbench = Workbench.open();
  });

  afterEach(() => workbench.close());

  it('lets the n-th call fail, and no other', async () => {
    const { child, results } = syncing([]);
    await results(3);
    const injection = await CallInjection.attach(
      child.pid!,
      { calls: 'sync', effect: 'error', nth: 2 },
      [],
      workbench,
    );
    await injection.struck(10_000);
    const soFar = (await results(0)).length;
    const seen = await results(soFar + 5);
    await injection.detach();
    expect(seen.filter((result) => result !== 'done')).to.deep.equal(['EIO']);
    expect(injection.hits).to.have.length(1);
  });

  it('strikes a process from its beginning, and only where the files count', async () => {
    const other = CallInjection.prepare(
      { calls: 'sync', effect: 'error', nth: 1 },
      [workbench.path('other')],
      workbench,
    );
    expect((await syncing(other.launcher).results(5)).slice(0, 5)).to.deep.equal(Array(5).fill('done'));
    expect(other.injection.hits).to.deep.equal([]);

    const { launcher, injection } = CallInjection.prepare(
      { calls: 'sync', effect: 'error', nth: 3 },
      [workbench.path('file')],
      workbench,
    );
    expect((await syncing(launcher).results(5)).slice(0, 5)).to.deep.equal([
      'done',
      'done',
      'EIO',
      'done',
      'done',
    ]);
    expect(injection.hits).to.have.length(1);
  });

  function syncing(launcher: readonly string[]) {
    const [program, ...args] = [...launcher, process.execPath, '-e', SYNC_ON, workbench.path('file')];
    const child = spawn(program, args, { stdio: ['ignore', 'pipe', 'inherit'] });
    workbench.addProcess(child);
    let said = '';
    child.stdout.setEncoding('utf8').on('data', (chunk: string) => (said += chunk));
    /** All that it has said, once that is so much. */
    const results = async (count: number): Promise<readonly string[]> => {
      while (said.split('\n').length <= count) await once(child.stdout, 'data');
      return said.trimEnd().split('\n');
    };
    return { child, results };
  }
});
