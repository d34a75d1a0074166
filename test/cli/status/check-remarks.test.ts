import { expect } from 'chai';
import { Command } from 'commander';
import { addStatusCommand } from '../../../lib/cli/commands/status.ts';
import { triedCheck, untriedCheck } from '../../../lib/protocol/check-document.ts';
import { startFakeNode, tableRoute } from '../../client/admin/fake-node.ts';
import { failoverStatus } from '../../support/failover-status.ts';
import { createTestContext } from '../test-context.ts';

const HOLDING = ['arbiter', 'archive'].map((name) => triedCheck(name, undefined));
const PRIMARY = {
  members: ['p', 'r'].map((name) => ({ nodeId: name, name, url: name, isSettled: true })),
  failover: failoverStatus(),
  archive: {
    url: 'file:///backup',
    ageMs: 0,
    position: '1.c04d-9',
    restorableSince: '2026-01-01T00:00:00Z',
    gapCount: 0,
    sizeBytes: 1,
    error: null,
  },
  checks: HOLDING,
};
const [ALL, FAILOVER, ARCHIVE] = ['✓ all checks', '✓ automatic failover', '✓ the archive'];
const failing = (name: string) => ({
  checks: [...HOLDING, triedCheck(name, { cause: 'it is broken', remedy: 'mend it' })],
});

describe('the checks in shiplog status', () => {
  it('take one line if all hold, and are listed by --check', async () => {
    const { ticks, exitCode, stdout } = await statusOf({});
    expect(ticks).to.deep.equal([ALL, FAILOVER, ARCHIVE]);
    expect(exitCode).to.equal(undefined);
    expect(stdout).to.include('r\tarbiter\tok\t');
  });

  for (const [name, left] of Object.entries({
    certificates: [ARCHIVE],
    'archive-write': [FAILOVER],
    'disk-space': [],
    versions: [FAILOVER, ARCHIVE],
  })) {
    it(`withhold the ticks that rest on a replica's check ${name}`, async () => {
      const { ticks, exitCode, stderr } = await statusOf(failing(name));
      expect(ticks).to.deep.equal(left);
      expect(exitCode).to.equal(1);
      expect(stderr).to.include(`the check ${name} fails on r: it is broken\n  mend it\n`);
    });
  }

  it('fail for two primaries, unless their clusters are unrelated', async () => {
    const second = { role: 'primary', state: 'primary' };
    expect((await statusOf(second)).exitCode).to.equal(1);
    expect((await statusOf({ ...second, clusterId: 'other' })).exitCode).to.equal(
      (await statusOf({})).exitCode,
    );
  });

  it('change the exit code only with --check, also beside --json', async () => {
    expect((await statusOf(failing('table'), {}, [])).exitCode).to.equal(undefined);
    const { exitCode, stdout } = await statusOf(failing('table'), {}, ['--check', '--json']);
    expect(exitCode).to.equal(1);
    expect(JSON.parse(stdout)).to.have.nested.property('[1].status.checks[2].remedy', 'mend it');
  });

  for (const [what, replica] of Object.entries({
    'an untried check': { checks: [...HOLDING, untriedCheck('disk-speed')] },
    'hidden checks': { checks: undefined },
    'a member that was not heard': { nodeId: 'another' },
  })) {
    it(`take ${what} as no proof`, async () => {
      expect(await statusOf(replica)).to.deep.include({ ticks: [], exitCode: 9 });
    });
  }

  it('hold beside the warnings of quotas', async () => {
    const quotas = [79, 80, 100].map((usedBytes) => ({ name: `t${usedBytes}`, usedBytes, quotaBytes: 100 }));
    const followers = [{ nodeId: 'r', name: 'r', connected: true, lagOperations: 0 }];
    const result = await statusOf(
      { clusterId: 'c', quotas: quotas.slice(0, 2) },
      { clusterId: 'c', quotas, followers },
    );
    expect(result).to.deep.include({ ticks: [ALL, FAILOVER, ARCHIVE], exitCode: undefined });
    expect(result.stderr.match(/.*quota.*/g)).to.deep.equal([
      'the token t80 uses 80% of its quota of 100 B',
      'the token t100 uses 100% of its quota of 100 B, and may add no data: delete keys, or raise the quota',
      'r has a different quota for the token t100, or none: compare the token files',
    ]);
  });

  it('keep the ticks if a replica fails that never takes over', async () => {
    const followers = [{ nodeId: 'r', name: 'r', connected: true, lagOperations: 0, neverTakesOver: true }];
    expect(await statusOf(failing('disk-space'), { followers })).to.deep.include({
      ticks: [FAILOVER, ARCHIVE],
      exitCode: 1,
    });
  });
});

async function statusOf(replica: object, primary: object = {}, flags = ['--check']) {
  const following = { role: 'replica', state: 'following', failover: failoverStatus(), checks: HOLDING };
  const nodes = [
    await startFakeNode(tableRoute({ name: 'p', status: { ...PRIMARY, ...primary } })),
    await startFakeNode(tableRoute({ name: 'r', status: { ...following, ...replica } })),
  ];
  const context = createTestContext();
  try {
    const program = new Command('shiplog').exitOverride();
    addStatusCommand(program, context);
    await program.parseAsync(['status', ...flags, ...nodes.map(({ url }) => url)], { from: 'user' });
    const { stdout, stderr } = context.said;
    return { stdout, stderr, exitCode: context.exitCode, ticks: stderr.match(/^✓ \w+ \w+/gm) ?? [] };
  } finally {
    await context.environment.transport.close();
    await Promise.all(nodes.map((node) => node.close()));
  }
}
