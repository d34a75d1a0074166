import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdtemp, readFile, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { text } from 'node:stream/consumers';
import { expect } from 'chai';
import { type FakeNode, startFakeNode, tableRoute } from '../../client/admin/fake-node.ts';
import { LAUNCHER } from '../../support/program.ts';

const VALUE = 'x'.repeat(200_000);

describe('a file as standard output', () => {
  let directory: string;
  let node: FakeNode;

  before(async () => {
    directory = await mkdtemp(join(tmpdir(), 'shiplog-stdout-'));
    node = await startFakeNode(tableRoute({ table: new Map([['report', VALUE]]) }));
  });
  after(async () => {
    await node.close();
    await rm(directory, { recursive: true });
  });

  /** A limit on the size of files cuts a write short, as a full disk does. */
  async function getIntoFile(blocksMax: number): Promise<{ code: number; stderr: string }> {
    const script = `ulimit -f ${blocksMax} && exec "$@" >out`;
    const child = spawn('/bin/sh', ['-c', script, 'sh', LAUNCHER, 'get', 'report', '--url', node.url], {
      cwd: directory,
      env: { ...process.env, NODE_DISABLE_COMPILE_CACHE: '1' },
    });
    const [stderr, [code]] = await Promise.all([text(child.stderr), once(child, 'exit')]);
    return { code: code as number, stderr };
  }

  it('gets the whole result', async () => {
    expect(await getIntoFile(10_000)).to.deep.equal({ code: 0, stderr: '' });
    expect((await readFile(join(directory, 'out'), 'utf8')) === VALUE).to.equal(true);
  });

  it('fails the command if it takes only a part of the last write', async () => {
    const { code, stderr } = await getIntoFile(100);
    expect(stderr).to.include("can't write to standard output");
    expect(code).not.to.equal(0);
  });
});
