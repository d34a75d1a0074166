import { globSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect } from 'chai';
import { FIRST } from '../../archive/encryption/test-keys.ts';
import { shiplog } from '../../cli/shiplog-process.ts';
import { type NodeProcess, TestCluster, eventually } from '../../support/cluster.ts';
import { checkOut, isInHistory } from '../../support/previous-version.ts';
import { LAUNCHER } from '../../support/program.ts';
import { skipNaming } from '../../support/requires.ts';

const RELEASE = { version: '1.1.0', commit: '9de5484' };

describe(`the archive of ${RELEASE.version}, once it gets a key`, () => {
  let cluster: TestCluster;

  before(async function () {
    if (!isInHistory(RELEASE)) {
      skipNaming(this, `needs commit ${RELEASE.commit}, which a shallow clone lacks`);
    }
    cluster = await TestCluster.create();
  });
  after(() => cluster?.dispose());

  const untilArchived = (node: NodeProcess): Promise<void> =>
    eventually(async () => {
      const { archive, positions } = await node.status();
      return archive?.position === positions.visible;
    });

  it('keeps its history, and shuts that release out', async () => {
    const path = (name: string): string => join(cluster.directory, name);
    const previous = checkOut(RELEASE, path('previous'));
    const flags = { archive: path('archive'), 'archive-interval-ms': '200ms' };
    const a = await cluster.start('a', flags, previous);
    const b = await cluster.start('b', { ...flags, follow: a.url }, previous);
    await untilArchived(a);
    await a.set('session', 'first');
    const { visible: early } = (await a.status()).positions;
    await a.set('session', 'second');
    await untilArchived(a);

    writeFileSync(path('keys'), `${FIRST}\nplain\n`);
    for (const node of [b, a]) {
      expect(await node.stop()).to.equal(0);
      node.program = LAUNCHER;
      await node.restart({ 'archive-key-file': path('keys') });
    }
    await a.set('session', 'third');
    await untilArchived(a);
    const names = (): string[] =>
      globSync('*/{epochs/*,log/*/*,snapshots/*/*,marks/*}', { cwd: path('archive') });
    await eventually(() => names().every((name) => name.includes('.key-')));
    writeFileSync(path('keys'), FIRST);
    const restore = ['restore', '--from', path('archive'), '--at', early, '--archive-key-file', path('keys')];
    expect((await shiplog([...restore, path('restored')])).code).to.equal(0);
    expect(await (await cluster.start('restored')).get('session')).to.equal('first');

    const joining = await cluster.spawn('c', { ...flags, follow: a.url }, previous);
    await eventually(() => joining.stderr.includes('an encrypted archive, which your release does not know'));
    for (const node of [b, a]) {
      expect(await node.stop()).to.equal(0);
      node.program = previous;
      node.launch();
      expect(await node.exited).to.equal(70);
      expect(node.stderr).to.include('it needs a newer Shiplog');
    }
    expect(names().filter((name) => !name.includes('.key-'))).to.deep.equal([]);
  });
});
