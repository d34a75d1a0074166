import { execFile } from 'node:child_process';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { expect } from 'chai';
import { shiplog } from '../../cli/shiplog-process.ts';
import { type NodeProcess, TestCluster, eventually } from '../../support/cluster.ts';
import { checkOut, isInHistory, releases } from '../../support/previous-version.ts';
import { LAUNCHER, PROMOTE } from '../../support/program.ts';
import { skipNaming } from '../../support/requires.ts';

const SMALL = { 'segment-bytes': '64KiB', 'checkpoint-operations': 100 } as const;
const SHORT_LOG = {
  ...SMALL,
  'retention-bytes-min': 0,
  'retention-bytes-max': '256KiB',
  'retention-ms-min': 0,
  'retention-ms-max': '1s',
} as const;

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

  const runPrevious = (...args: string[]): Promise<unknown> => promisify(execFile)(previous, args);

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

  it('joins from a snapshot of the old release, switches over without an arbiter, and opens its data', async () => {
    const old = await cluster.start('old', SMALL, previous);
    await old.fill(300, { prefix: 'before' });
    const fresh = await cluster.start('new', { follow: old.url, ...SMALL });
    const late = await cluster.start('late', { follow: old.url, ...SMALL }, previous);
    await expectTogether(old, [fresh, late], 'old-primary');
    await promote(fresh);
    await expectTogether(fresh, [old, late], 'new-primary');
    await promote(old);
    await expectTogether(old, [fresh, late], 'old-again');
    // The new release also takes a directory that was not closed.
    await late.kill();
    late.program = LAUNCHER;
    await late.restart();
    await expectTogether(old, [fresh, late], 'upgraded');
  });

  it('takes each node back to the old release on its own data', async () => {
    const primary = await cluster.start('staying', SMALL);
    const replica = await cluster.start('returning', { follow: primary.url, ...SMALL });
    await expectTogether(primary, [replica], 'new');
    for (const node of [replica, primary]) {
      await node.stop();
      node.program = previous;
      await node.restart();
      await eventually(async () => (await replica.status()).inStep);
      await expectTogether(primary, [replica], node.name);
    }
  });

  it('gives an old node that has fallen behind a snapshot', async () => {
    const primary = await cluster.start('ahead', SHORT_LOG, previous);
    const replica = await cluster.start('behind', { follow: primary.url, ...SMALL }, previous);
    await expectTogether(primary, [replica], 'early');
    const lsn = await replica.visibleLsn();
    await replica.stop();
    await primary.stop();
    primary.program = LAUNCHER;
    await primary.restart({ 'ack-default': 'local' });
    await primary.fill(2_500, { value: (index) => `${index}`.padEnd(200, 'v') });
    await eventually(async () => (await primary.status()).log.firstLsn > lsn + 1);
    await replica.restart();
    await replica.caughtUpWith(primary);
    await eventually(async () => (await replica.request('GET', '/readyz')).status === 200);
    await expectTogether(primary, [replica], 'copied');
  });

  it('gives the old command a backup, and the old release all keys through the archive or an export', async () => {
    const path = (name: string): string => join(cluster.directory, name);
    const archive = `file://${path('archive')}`;
    const node = await cluster.start('migrated', { archive });
    await expectTogether(node, [], 'kept');
    await runPrevious('snapshot', 'save', node.url, path('backup'));
    const restore = await shiplog(['snapshot', 'restore', path('backup'), path('from-backup')]);
    expect(restore.code, restore.stderr).to.equal(0);
    const keysOf = async (source: NodeProcess): Promise<unknown> =>
      (await source.request('GET', '/export')).body
        .trimEnd()
        .split('\n')
        .map((line) => JSON.parse(line) as { key?: string; value?: string })
        .flatMap(({ key, value }) => (key === undefined ? [] : [[key, value]]));
    const keys = await keysOf(node);
    expect(keys).to.have.length(202);
    expect((await shiplog(['export', path('export'), '--url', node.url])).code).to.equal(0);
    await node.stop();

    await runPrevious('restore', '--from', archive, path('from-archive'));
    expect(await keysOf(await cluster.start('from-archive', {}, previous))).to.deep.equal(keys);
    const empty = await cluster.start('from-export', {}, previous);
    await runPrevious('import', path('export'), '--url', empty.url);
    expect(await keysOf(empty)).to.deep.equal(keys);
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
