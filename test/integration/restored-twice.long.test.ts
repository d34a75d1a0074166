import { execFile } from 'node:child_process';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { expect } from 'chai';
import { rejectionOf } from '../env/rejection.ts';
import { makeTemporaryDirectory } from '../env/temporary-directory.ts';
import { eventually } from '../support/cluster.ts';
import { freePort } from '../support/free-port.ts';
import { LAUNCHER } from '../support/program.ts';
import type { NodeProcess } from '../support/node-process.ts';
import { startLoneNode } from '../support/start-lone-node.ts';

const TWO_CLUSTERS = 'restored from the same backup as two clusters';

interface StartOptions {
  readonly follow?: string;
  readonly port?: number;
}

describe('a restored node whose configuration has follow', () => {
  let room: Awaited<ReturnType<typeof makeTemporaryDirectory>>;
  let backup: string;
  const running: NodeProcess[] = [];

  const shiplog = (...words: string[]) => promisify(execFile)(LAUNCHER, words);
  const restore = (name: string) => shiplog('snapshot', 'restore', backup, join(room.path, name));
  const urlOf = (port: number): string => `http://127.0.0.1:${port}`;

  async function start(name: string, options: StartOptions = {}): Promise<NodeProcess> {
    const { follow, port = await freePort() } = options;
    const flags = follow === undefined ? [] : ['--follow', follow];
    const node = await startLoneNode({ dataDirectory: join(room.path, name), flags, port });
    running.push(node);
    return node;
  }

  async function expectReplica(replica: NodeProcess, primary: NodeProcess): Promise<void> {
    await eventually(async () => (await fetch(`${replica.url}/replica`)).ok);
    await replica.set('through', replica.url);
    expect(await primary.get('through')).to.equal(replica.url);
    expect(await replica.get('color')).to.equal('blue');
    // The write needs a replica that counts: no former id of the node may be left among the members.
    await primary.set('confirmed', 'yes', '1');
  }

  before(async () => {
    room = await makeTemporaryDirectory();
    backup = join(room.path, 'backup.sqlite');
    const original = await start('original');
    await original.set('color', 'blue');
    await shiplog('snapshot', 'save', original.url, backup);
    await original.stop();
  });
  afterEach(async () => {
    for (const node of running.splice(0)) await node.kill();
  });
  after(() => room.remove());

  it('becomes the replica of a node with the same backup, also after a restart', async () => {
    await Promise.all([restore('first'), restore('second')]);
    const first = await start('first');
    await first.set('later', 'x');
    const second = await start('second', { follow: first.url });
    expect(await second.get('later')).to.equal('x');
    await expectReplica(second, first);
    await second.kill();
    await expectReplica(await start('second', { follow: first.url }), first);
  });

  it('becomes the replica of such a node that starts after it', async () => {
    await Promise.all([restore('late'), restore('early')]);
    const port = await freePort();
    const early = await start('early', { follow: urlOf(port) });
    await expectReplica(early, await start('late', { port }));
  });

  it('leaves one primary where two such nodes name each other', async () => {
    await Promise.all([restore('left'), restore('right')]);
    const [leftPort, rightPort] = [await freePort(), await freePort()];
    const [left, right] = await Promise.all([
      start('left', { port: leftPort, follow: urlOf(rightPort) }),
      start('right', { port: rightPort, follow: urlOf(leftPort) }),
    ]);
    const isReplica = async ({ url }: NodeProcess): Promise<boolean> => (await fetch(`${url}/replica`)).ok;
    await eventually(async () => (await isReplica(left)) || (await isReplica(right)));
    if (await isReplica(left)) await expectReplica(left, right);
    else await expectReplica(right, left);
  });

  it('ends and keeps its writes if it has taken any before such a node starts', async () => {
    await Promise.all([restore('named'), restore('used')]);
    const port = await freePort();
    const used = await start('used', { follow: urlOf(port) });
    await used.set('own', 'kept');
    const named = await start('named', { port });
    await eventually(() => Promise.resolve(used.stderr.includes(TWO_CLUSTERS)));
    await used.stop();
    expect((await rejectionOf(start('used', { follow: named.url }))).message).to.contain(TWO_CLUSTERS);
    expect(await (await start('used')).get('own')).to.equal('kept');
  });

  it('is the primary where follow names the old primary, whose machine then joins it', async () => {
    await restore('heir');
    const port = await freePort();
    const heir = await start('heir', { follow: urlOf(port) });
    const emptied = await start('emptied', { port, follow: heir.url });
    await expectReplica(emptied, heir);
    await heir.stop();
    const again = await start('heir', { follow: emptied.url });
    expect((await fetch(`${again.url}/primary`)).status).to.equal(200);
  });

  it('refuses to start and keeps the backup where follow names the running old cluster', async () => {
    await restore('beside');
    const original = await start('original');
    await original.delete('color');
    const refusal = await rejectionOf(start('beside', { follow: original.url }));
    expect(refusal.message).to.contain('where another cluster runs');
    expect(await (await start('beside')).get('color')).to.equal('blue');
  });
});
