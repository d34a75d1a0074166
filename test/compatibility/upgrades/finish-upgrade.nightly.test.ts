import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect } from 'chai';
import type { Check } from '../../../lib/protocol/check-document.ts';
import { shiplog } from '../../cli/shiplog-process.ts';
import { type NodeProcess, TestCluster, eventually } from '../../support/cluster.ts';
import { checkOut, isInHistory, releases } from '../../support/previous-version.ts';
import { LAUNCHER } from '../../support/program.ts';
import { skipNaming } from '../../support/requires.ts';

/** This release does not know renewals without their values. */
const RELEASE = releases().find(({ version }) => version === '0.25.0')!;
const JUMP_MS = 3_600_000;

describe(`a pair of ${RELEASE.version} with a chained replica`, () => {
  let cluster: TestCluster;
  let previous: string;
  let a: NodeProcess;
  let b: NodeProcess;
  let chained: NodeProcess;

  before(async function () {
    if (!isInHistory(RELEASE)) {
      skipNaming(this, `needs commit ${RELEASE.commit}, which a shallow clone lacks`);
    }
    cluster = await TestCluster.create();
    previous = checkOut(RELEASE, join(cluster.directory, 'previous'));
    a = await cluster.start('a', {}, previous);
    b = await cluster.start('b', { follow: a.url }, previous);
    chained = await cluster.start('chained', { follow: b.url }, previous);
  });
  after(() => cluster?.dispose());

  it('keeps that replica current under touches, also an hour after an upgrade, and goes back', async () => {
    await install(launcherWithClockJump(cluster.directory));
    await touchAndRead('upgraded');
    for (const node of [a, b]) {
      node.signal('SIGUSR2');
      await eventually(async () => (await node.status()).uptimeMs >= JUMP_MS);
    }
    await touchAndRead('later');
    await install(previous);
    await touchAndRead('back');
  });

  it('reminds of the upgrade, but does not finish it beside the older replica', async () => {
    await install(LAUNCHER);
    await eventually(async () => (await b.status()).followers.length === 1);
    expect((await shiplog(['status', a.url])).stderr).to.include('run shiplog upgrade finish');
    const refused = await shiplog(['upgrade', 'finish', '--url', a.url]);
    expect(refused.stderr).to.include('chained was last seen with an earlier release');
    expect(refused.code).to.equal(1);
    expect((await shiplog(['upgrade', 'finish', '--url', a.url, '--force', '--dry-run'])).code).to.equal(0);
    expect((await a.status()).formats!.waiting).to.deep.equal(['renewals', 'pages', 'expiryBuckets']);
  });

  it('names the older replica in a check once the upgrade is finished by force', async () => {
    const finished = await shiplog(['upgrade', 'finish', '--url', b.url, '--force']);
    expect(finished.stderr).to.include("you can't downgrade");
    await eventually(async () => (await checkOf(b, 'log-format')).verdict === 'failed');
    expect((await checkOf(b, 'log-format')).cause).to.include('chained');
    await eventually(async () =>
      /upgrade this node/.test((await checkOf(chained, 'replication')).cause ?? ''),
    );
  });

  it('stays finished when it is restored from a snapshot in its archive', async () => {
    const archive = `file://${cluster.directory}/archive`;
    await a.stop();
    await a.restart({ archive });
    await eventually(async () => (await a.status()).archive?.snapshotAt != null);
    const restore = await shiplog(['restore', '--from', archive, join(cluster.directory, 'restored')]);
    expect(restore.code, restore.stderr).to.equal(0);
    const restored = await cluster.start('restored');
    expect(await restored.get('session')).to.have.length(4_000);
    expect((await restored.status()).formats!.allowed).to.deep.equal(['renewals', 'pages', 'expiryBuckets']);
  });

  /** Renews a session, and waits until the chained replica shows a write that follows the renewal. */
  async function touchAndRead(stage: string): Promise<void> {
    await a.set('session', 's'.repeat(4_000));
    expect((await a.request('POST', '/touch/session?ttl=1h')).status).to.equal(200);
    await a.set('stage', stage);
    await chained.caughtUpWith(a, 20_000);
    expect(await chained.get('stage')).to.equal(stage);
  }

  async function install(program: string): Promise<void> {
    // A chained replica would move to the primary if its upstream's restart were slow.
    await chained.stop();
    for (const node of [a, b]) {
      expect(await node.stop()).to.equal(0);
      node.program = program;
      await node.restart();
    }
    await chained.restart();
  }
});

async function checkOf(node: NodeProcess, name: string): Promise<Check> {
  return (await node.status()).checks.find((check) => check.name === name)!;
}

/** Writes a launcher whose node advances its monotonic clock by `JUMP_MS` on SIGUSR2. */
function launcherWithClockJump(directory: string): string {
  const preload = join(directory, 'clock-jump.mjs');
  writeFileSync(
    preload,
    `const now = performance.now.bind(performance);
process.on('SIGUSR2', () => (performance.now = () => now() + ${JUMP_MS}));
`,
  );
  const launcher = join(directory, 'shiplog');
  writeFileSync(launcher, `#!/bin/sh\nNODE_OPTIONS='--import="${preload}"' exec '${LAUNCHER}' "$@"\n`, {
    mode: 0o755,
  });
  return launcher;
}
