import { execFile } from 'node:child_process';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { expect } from 'chai';
import { PositionLost, comparePositions, connect } from '../../lib/client/index.ts';
import { rejectionOf } from '../env/rejection.ts';
import { makeTemporaryDirectory } from '../env/temporary-directory.ts';
import { freePort } from '../support/free-port.ts';
import { LAUNCHER } from '../support/program.ts';
import type { NodeProcess } from '../support/node-process.ts';
import { startLoneNode } from '../support/start-lone-node.ts';

describe('programs that keep running through a restore', () => {
  const shiplog = (...words: string[]) => promisify(execFile)(LAUNCHER, words);
  let room: Awaited<ReturnType<typeof makeTemporaryDirectory>>;
  let node: NodeProcess;
  let successor: NodeProcess | undefined;

  before(async () => void (room = await makeTemporaryDirectory()));
  after(async () => {
    await node.kill();
    await successor?.kill();
    await room.remove();
  });

  it('get one PositionLost and go on, although they have seen a later epoch than the backup', async () => {
    const port = await freePort();
    const [backup, restored] = [join(room.path, 'backup.sqlite'), join(room.path, 'restored')];
    node = await startLoneNode({ dataDirectory: join(room.path, 'old'), port });
    const [reader, watcher, locker] = [connect(node.url), connect(node.url), connect(node.url)];
    successor = await startLoneNode({
      dataDirectory: join(room.path, 'successor'),
      port: await freePort(),
      flags: ['--follow', node.url],
    });
    await node.set('price', 'right');
    await shiplog('snapshot', 'save', node.url, backup);
    await reader.set('price', 'wrong');
    await shiplog('promote', successor.url, '--yes');
    const { position } = await reader.set('price', 'worse');
    expect(position).to.match(/^2\./);
    await watcher.set('other', 'lost');
    const oldLock = await locker.lock('job');
    await oldLock.release();
    const watchError = rejectionOf(watcher.watch({ key: 'price', after: position!, timeout: '1min' }).next());

    await shiplog('snapshot', 'restore', backup, restored);
    await Promise.all([node.kill(), successor.kill()]);
    node = await startLoneNode({ dataDirectory: restored, port });

    expect(await rejectionOf(reader.get('price'))).to.be.instanceOf(PositionLost);
    expect(await reader.get('price')).to.equal('right');
    expect(await watchError).to.be.instanceOf(PositionLost);
    const again = watcher.watch({ key: 'price', initial: true });
    expect((await again.next()).value).to.include({ value: 'right' });
    await again.return();
    const newLock = await locker.lock('job');
    await newLock.release();
    expect(comparePositions(newLock.position, oldLock.position)).to.be.above(0);
  }).timeout(120_000);
});
