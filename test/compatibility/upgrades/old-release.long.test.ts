import { execFile } from 'node:child_process';
import { cpSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { expect } from 'chai';
import { oldReleaseMessage } from '../../../lib/protocol/old-release.ts';
import { shiplog } from '../../cli/shiplog-process.ts';
import { type NodeProcess, TestCluster, eventually } from '../../support/cluster.ts';
import { freePort } from '../../support/free-port.ts';
import { BEFORE_CHECKSUMS, checkOut, isInHistory } from '../../support/previous-version.ts';
import { LAUNCHER } from '../../support/program.ts';
import { skipNaming } from '../../support/requires.ts';

const LOCAL = { 'ack-default': 'local' } as const;

describe('release 1.2.0, which does not run beside this one', () => {
  let cluster: TestCluster;
  let old: string;

  before(async function () {
    if (!isInHistory(BEFORE_CHECKSUMS)) skipNaming(this, 'needs release 1.2.0, which a shallow clone lacks');
    cluster = await TestCluster.create();
    old = checkOut(BEFORE_CHECKSUMS, join(cluster.directory, 'old'));
  });
  afterEach(() => Promise.all(cluster.nodes.map((node) => node.kill())));
  after(() => cluster?.dispose());

  async function startOldPair(name: string): Promise<readonly [NodeProcess, NodeProcess]> {
    const primary = await cluster.start(`${name}-a`, LOCAL, old);
    const replica = await cluster.start(`${name}-b`, { ...LOCAL, follow: primary.url }, old);
    await primary.set('key', 'old');
    await replica.caughtUpWith(primary);
    return [primary, replica];
  }

  async function upgrade(node: NodeProcess): Promise<void> {
    await node.stop();
    node.program = LAUNCHER;
    await node.restart();
  }

  const untilRefusal = (node: NodeProcess, who: string): Promise<void> =>
    eventually(() => node.stderr.includes(oldReleaseMessage(who)));

  async function expectReplication(primary: NodeProcess, replica: NodeProcess): Promise<void> {
    await primary.set('later', 'new');
    await replica.caughtUpWith(primary);
    expect([await replica.get('key'), await replica.get('later')]).to.deep.equal(['old', 'new']);
  }

  it('is refused as a replica, until it is upgraded', async () => {
    const [primary, replica] = await startOldPair('replica');
    await upgrade(primary);
    await untilRefusal(replica, `the node ${replica.name}`);
    expect((await primary.status()).formats!.olderNodes).to.deep.equal([replica.name]);
    await upgrade(replica);
    await expectReplication(primary, replica);
  });

  it('is refused as a primary, until it is upgraded', async () => {
    const [primary, replica] = await startOldPair('primary');
    await replica.stop();
    replica.program = LAUNCHER;
    replica.launch();
    await untilRefusal(replica, `the node ${primary.name}`);
    await upgrade(primary);
    await expectReplication(primary, replica);
  });

  it('gets no snapshot as a new node', async () => {
    const [primary, replica] = await startOldPair('snapshot');
    await replica.stop();
    await upgrade(primary);
    rmSync(replica.dataDirectory, { recursive: true });
    replica.launch();
    await untilRefusal(replica, 'the joining node');
  });

  it("stops a gateway's start", async () => {
    const node = await cluster.start('lone', {}, old);
    const { code, stderr } = await shiplog(['redis', '--port', String(await freePort()), '--url', node.url]);
    expect(code).not.to.equal(0);
    expect(stderr.replaceAll(/\s+/g, ' ')).to.include(oldReleaseMessage('a node of this cluster'));
  });

  it('leaves data that opens, also if it has never finished its own upgrade', async () => {
    const fixture = join(import.meta.dirname, '../../fixtures/v0.20/stopped');
    cpSync(fixture, join(cluster.directory, 'unfinished-a'), { recursive: true });
    const [primary, replica] = await startOldPair('unfinished');
    expect((await primary.status()).formats!.waiting).to.include('expiryBuckets');
    await replica.stop();
    await upgrade(primary);
    await upgrade(replica);
    await expectReplication(primary, replica);
    const { code, stderr } = await shiplog(['upgrade', 'finish', '--url', primary.url]);
    expect([code, stderr.includes('nothing to finish')], stderr).to.deep.equal([0, true]);
  });

  it("can't open this release's table, but takes its keys from the archive or an export", async () => {
    const runOld = (...args: string[]): Promise<unknown> => promisify(execFile)(old, args);
    const path = (name: string): string => join(cluster.directory, name);
    const archive = `file://${path('archive')}`;
    const node = await cluster.start('migrated', { archive });
    await node.set('key', 'kept');
    expect((await shiplog(['export', path('export'), '--url', node.url])).code).to.equal(0);
    await node.stop();
    node.program = old;
    node.launch();
    expect(await node.exited).to.equal(70);
    // install.sh relies on these words.
    expect(await runOld('verify', node.dataDirectory).catch(String)).to.include('run the newer Shiplog');

    await runOld('restore', '--from', archive, path('from-archive'));
    expect(await (await cluster.start('from-archive', {}, old)).get('key')).to.equal('kept');
    const empty = await cluster.start('from-export', {}, old);
    await runOld('import', path('export'), '--url', empty.url);
    expect(await empty.get('key')).to.equal('kept');
  });
});
