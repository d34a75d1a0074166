import type { ChildProcess } from 'node:child_process';
import { once } from 'node:events';
import { setTimeout as sleep } from 'node:timers/promises';
import { expect } from 'chai';
import { freePort } from '../../support/free-port.ts';
import { shiplog, spawnShiplog } from '../shiplog-process.ts';
import { InitFolder } from './init-folder.ts';

describe('a pair with a witness, as `shiplog init` writes it', () => {
  let folder: InitFolder;
  const running = new Set<ChildProcess>();

  beforeEach(() => {
    folder = new InitFolder();
  });
  afterEach(async () => {
    for (const child of running) await kill(child);
    folder.remove();
  });

  function start(name: string): ChildProcess {
    const child = spawnShiplog(['serve', '--config', folder.runnableConfiguration(name)]);
    child.stdout.resume();
    child.stderr.resume();
    running.add(child);
    return child.once('exit', () => running.delete(child));
  }

  async function kill(child: ChildProcess): Promise<void> {
    child.kill('SIGKILL');
    await once(child, 'exit');
  }

  /** Repeats a command until its output has the text, as long as no node ends by itself. */
  async function untilPrinted(text: string, tokenFile: string, ...args: readonly string[]): Promise<void> {
    const count = running.size;
    const files = ['--token-file', folder.path(tokenFile), '--ca-file', folder.path('client/ca.pem')];
    for (;;) {
      const { stdout, stderr } = await shiplog([...args, ...files]);
      if ((stdout + stderr).includes(text)) return;
      expect(running.size, 'nodes that run').to.equal(count);
      await sleep(1_000);
    }
  }

  it('founds a cluster, and keeps a write through the death of its primary', async () => {
    const [first, second, third] = [await freePort(), await freePort(), await freePort()];
    await folder.init(`127.0.0.1:${first}`, `127.0.0.2:${second}`, '--witness', `127.0.0.3:${third}`);
    const [primaryUrl, replicaUrl] = folder.read('client/urls').split('\n') as [string, string];
    const primary = start('node1');
    start('node2');
    start('witness');

    await untilPrinted('automatic failover is ready', 'monitor.token', 'status', primaryUrl);
    await untilPrinted(
      '"position"',
      'client/write.token',
      'set',
      'color',
      'blue',
      '--json',
      '--url',
      primaryUrl,
    );
    // On a busy machine, the write may have left the replica behind.
    await untilPrinted('automatic failover is ready', 'monitor.token', 'status', primaryUrl);
    await kill(primary);
    await untilPrinted(
      '"position":"2.',
      'client/write.token',
      'set',
      'size',
      '9',
      '--json',
      '--url',
      replicaUrl,
    );
    await untilPrinted('blue', 'client/read.token', 'get', 'color', '--url', replicaUrl);
  });
});
