import { execFileSync } from 'node:child_process';
import { mkdtemp, rename, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect } from 'chai';
import type { NodeProcess } from '../support/node-process.ts';
import { startLoneNode } from '../support/start-lone-node.ts';
import { pause } from '../support/cluster.ts';

describe('a node process, while a call of the system hangs in one of its threads', () => {
  let directory: string;
  let node: NodeProcess;

  beforeEach(async () => {
    directory = await mkdtemp(join(tmpdir(), 'shiplog-hang-'));
    const tokenFile = join(directory, 'tokens');
    await writeFile(tokenFile, `admin ${'a'.repeat(40)}\n`);
    node = await startLoneNode({
      dataDirectory: join(directory, 'data'),
      flags: ['--token-file', tokenFile],
    });
    // Opening a pipe that nobody writes to never returns, like any file of a network disk that is away.
    execFileSync('mkfifo', [`${tokenFile}.new`]);
    await rename(`${tokenFile}.new`, tokenFile);
    await pause(1_000);
  });
  afterEach(async () => {
    await node.kill();
    await rm(directory, { recursive: true });
  });

  it('stops cleanly, and is gone', async () => {
    const deadline = setTimeout(() => void node.kill(), 20_000);
    const code = await node.stop();
    clearTimeout(deadline);
    expect(code, node.stderr).to.equal(0);
    expect(node.stderr).to.include('"message":"stopped"');
  });
});
