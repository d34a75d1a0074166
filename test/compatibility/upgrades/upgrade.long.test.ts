import { execFile } from 'node:child_process';
import { cpSync } from 'node:fs';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { expect } from 'chai';
import { shiplog } from '../../cli/shiplog-process.ts';
import { type NodeProcess, TestCluster, eventually } from '../../support/cluster.ts';
import { checkOut, isInHistory, releases } from '../../support/previous-version.ts';
import { LAUNCHER, PROMOTE } from '../../support/program.ts';
import { skipNaming } from '../../support/requires.ts';

const SMALL = { 'segment-bytes': '64KiB', 'checkpoint-operations': 100 } as const;

const release = releases()[0]!;

describe(`a cluster of ${release.version} and this version`, function () {
  let cluster: TestCluster;
  let previous: string;

  before(async function () {
    if (!isInHistory(release)) {
      skipNaming(this, `needs commit ${release.commit}, which a shallow clone lacks`);
    }
    cluster = await TestCluster.create();
    previous = checkOut(release, join(cluster.directory, 'previous'));
  });
  afterEach(() => Promise.all(cluster.nodes.map((node) => node.kill())));
  after(() => cluster?.dispose());

  async function promote(node: NodeProcess): Promise<void> {
    expect(
      (await promisify(execFile)(PROMOTE, [node.url, '--yes', '--json'], { timeout: 30_000 })).stdout,
    ).to.contain('"promoted"');
    await eventually(async () => (await node.status()).role === 'primary');
  }

  /** Returns the fields of the table's digest that both releases have. */
  async function tableOf(node: NodeProcess, lsn: number): Promise<unknown> {
    const { position, rowCount, sha256 } = JSON.parse(await node.digest(lsn)) as Record<string, unknown>;
    return { position, rowCount, sha256 };
  }

  /** Writes at the primary, through all nodes, and finds everything everywhere. */
  async function expectTogether(
    primary: NodeProcess,
    others: readonly NodeProcess[],
    prefix: string,
  ): Promise<void> {
    await primary.fill(200, { prefix });
    for (const [index, node] of others.entries()) await node.set(`${prefix}through${index}`, 'x');
    const large = 'x'.repeat(100_000);
    await primary.set(`${prefix}large`, large);
    expect(
      (await primary.request('POST', `/set/${prefix}acked?ack=all&timeout=20s`, { body: 'by all' })).status,
    ).to.equal(200);
    const lsn = await primary.visibleLsn();
    const digest = await tableOf(primary, lsn);
    for (const node of others) {
      await node.caughtUpWith(primary);
      expect(await tableOf(node, lsn)).to.deep.equal(digest);
      expect(await node.get(`${prefix}large`)).to.equal(large);
    }
  }

  it('replicates and forwards writes in both directions, and hands over through an arbiter', async () => {
    const flags = { arbiter: `file://${cluster.directory}/handovers`, 'ack-default': 'step' };
    const old = await cluster.start('first', flags, previous);
    const fresh = await cluster.start('second', { ...flags, follow: old.url });
    expect((await old.status()).version).to.equal(release.version);
    await cluster.inStep();
    await expectTogether(old, [fresh], 'old-primary');
    expect(await fresh.promote()).to.equal(true);
    await cluster.inStep();
    await expectTogether(fresh, [old], 'new-primary');
    expect(await old.promote()).to.equal(true);
    await cluster.inStep();
    await expectTogether(old, [fresh], 'old-again');
  });

  it('joins from a snapshot of the other version, switches over without an arbiter, and opens its data', async () => {
    const old = await cluster.start('old', SMALL, previous);
    await old.fill(300, { prefix: 'before' });
    // Each begins with a snapshot of the other version.
    const fresh = await cluster.start('new', { follow: old.url, ...SMALL });
    await expectTogether(old, [fresh], 'old-primary');
    await promote(fresh);
    const late = await cluster.start('late', { follow: fresh.url, ...SMALL }, previous);
    await expectTogether(fresh, [old, late], 'new-primary');
    await promote(old);
    await expectTogether(old, [fresh, late], 'old-again');
    // Each in the other's data directory, also where that was not closed: an upgrade, and the way back.
    await late.stop();
    await fresh.kill();
    [late.program, fresh.program] = [fresh.program, previous];
    await late.restart();
    await fresh.restart();
    await expectTogether(old, [fresh, late], 'exchanged');
  });

  it('finishes an earlier upgrade on a replica that still waits for that', async () => {
    const fixture = join(import.meta.dirname, '../../fixtures/v0.20/stopped');
    cpSync(fixture, join(cluster.directory, 'unfinished'), { recursive: true });
    const primary = await cluster.start('unfinished', {}, previous);
    const replica = await cluster.start('waiting', { follow: primary.url }, previous);
    await replica.caughtUpWith(primary);
    await primary.stop();
    primary.program = LAUNCHER;
    await primary.restart();
    await expectTogether(primary, [replica], 'unfinished');
    const { code, stdout, stderr } = await shiplog(['upgrade', 'finish', '--json', '--url', primary.url]);
    expect(code, stderr).to.equal(0);
    expect(stdout).to.include('expiryBuckets');
    await eventually(async () => (await replica.status()).formats!.waiting.length === 0);
  });

  it('upgrades a pair with an arbiter node by node, and can fail over at each step', async () => {
    const flags = { arbiter: `file://${cluster.directory}/arbiter`, 'ack-default': 'step' };
    const a = await cluster.start('a', flags, previous);
    const b = await cluster.start('b', { ...flags, follow: a.url }, previous);
    const untilReady = (): Promise<void> =>
      eventually(async () => {
        const statuses = await Promise.all([a.status(), b.status()]);
        return statuses.every(({ inStep, failover }) => inStep && failover!.isPossible);
      });
    const failOver = async (from: NodeProcess, to: NodeProcess, value: string): Promise<void> => {
      await from.set('key', value);
      await untilReady();
      await from.kill();
      await eventually(async () => (await to.status()).role === 'primary');
      expect(await to.get('key')).to.equal(value);
      await from.restart();
      await untilReady();
    };
    const upgrade = async (node: NodeProcess): Promise<void> => {
      await node.stop();
      node.program = LAUNCHER;
      await node.restart();
      await untilReady();
    };

    await untilReady();
    await upgrade(b);
    await failOver(a, b, 'from old to new');
    await failOver(b, a, 'from new to old');
    await upgrade(a);
    expect((await b.status()).role).to.equal('primary');
    await failOver(b, a, 'between new ones');
  });
});
