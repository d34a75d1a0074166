/** A collection that release 0.31.0 has let lose a page, in the hands of this release's commands. */
import { cpSync } from 'node:fs';
import { expect } from 'chai';
import { type NodeProcess, TestCluster } from '../support/cluster.ts';
import { collectionOf } from '../support/paged-collection.ts';
import { shiplog } from '../cli/shiplog-process.ts';

/** That release has written both collections of the test in one batch, and then deleted a leaf of `broken`. */
const FIXTURE = new URL('../fixtures/damaged-collection', import.meta.url);
const BEFORE_DAMAGE = '1.509f-9';

describe('a damaged collection of release 0.31.0', () => {
  const [broken, whole] = [collectionOf('broken', ['a', 'b']), collectionOf('whole', ['c', 'd'])];
  let cluster: TestCluster;
  let primary: NodeProcess;
  let replica: NodeProcess;

  before(async () => {
    cluster = await TestCluster.create();
    cpSync(FIXTURE, `${cluster.directory}/primary`, { recursive: true });
    primary = await cluster.start('primary');
    replica = await cluster.start('replica', { follow: primary.url });
  });
  after(() => cluster.dispose());

  it('is named by an export, whose import brings back all other keys', async () => {
    const file = `${cluster.directory}/backup.ndjson`;
    const exported = await shiplog(['export', file, '--url', primary.url]);
    expect(exported.code).to.equal(0);
    expect(exported.stderr).to.include('1 large collection ("broken")').and.not.include('✓');
    expect((await shiplog(['export', '--url', primary.url])).stderr).to.include('"broken"');
    const other = await cluster.start('other');
    const imported = await shiplog(['import', file, '--url', other.url]);
    expect(imported.code).not.to.equal(0);
    expect(imported.stderr).to.include('skipped 1 damaged collection ("broken")').and.not.include('--skip');
    expect([await other.get('broken'), await other.get('whole')]).to.deep.equal([
      undefined,
      whole.root.value,
    ]);
  });

  it('is named by verify, on running nodes and in a directory', async () => {
    const running = await shiplog(['verify', primary.url, replica.url]);
    await primary.stop();
    const stopped = await shiplog(['verify', primary.dataDirectory]);
    await primary.restart();
    for (const { code, stderr } of [running, stopped]) {
      expect([code, stderr.match(/"\w+"/g)]).to.deep.equal([5, ['"broken"']]);
    }
  });

  it('has its real size in get', async () => {
    const { stdout, stderr } = await shiplog(['get', 'broken', '--url', primary.url]);
    expect(stdout).to.equal(broken.root.value);
    expect(stderr).to.include('2 members, 66 B');
  });

  it('is mended by an undo', async () => {
    expect(
      (await shiplog(['undo', '--key', 'broken', '--to', BEFORE_DAMAGE, '--yes', '--url', primary.url])).code,
    ).to.equal(0);
    expect((await shiplog(['verify', primary.url, replica.url])).code).to.equal(0);
  });
});
