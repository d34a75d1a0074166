import { mkdtemp, readdir, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect } from 'chai';
import { eventually } from '../support/cluster.ts';
import type { NodeProcess } from '../support/node-process.ts';
import { startLoneNode } from '../support/start-lone-node.ts';

const ENDLESS_COPIES = new URL('../support/endless-copies.ts', import.meta.url).href;

describe('a node process, while its table is being copied', () => {
  let directory: string;
  let node: NodeProcess;

  beforeEach(async () => {
    directory = await mkdtemp(join(tmpdir(), 'shiplog-copying-'));
    node = await startLoneNode({
      dataDirectory: directory,
      variables: { NODE_OPTIONS: `--import=${ENDLESS_COPIES}` },
    });
  });
  afterEach(async () => {
    await node.kill();
    await rm(directory, { recursive: true });
  });

  for (const path of ['/snapshot', '/export']) {
    it(`stops cleanly, without the copy for ${path}, of which nothing stays`, async () => {
      await node.set('color', 'blue');
      const asked = fetch(`${node.url}${path}`).then(
        (response) => response.status,
        () => undefined,
      );
      await eventually(() => node.stderr.includes('the copy hangs'));
      await node.set('color', 'green');
      expect(await node.stop(), node.stderr).to.equal(0);
      expect(node.stderr).to.include('"message":"stopped"');
      expect(await asked).to.not.equal(200);
      expect(await readdir(join(directory, 'snapshots'))).to.deep.equal([]);
      node = await startLoneNode({ dataDirectory: directory });
      expect(await node.get('color')).to.equal('green');
      expect(node.stderr).to.not.include('replayed');
    });
  }
});
