import { mkdtemp, readdir, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect } from 'chai';
import { eventually } from '../support/cluster.ts';
import { ServeProcess } from '../support/serve-process.ts';

const ENDLESS_COPIES = new URL('../support/endless-copies.ts', import.meta.url).href;

describe('a node process, while its table is being copied', () => {
  let directory: string;
  let node: ServeProcess;

  beforeEach(async () => {
    directory = await mkdtemp(join(tmpdir(), 'shiplog-copying-'));
    node = await ServeProcess.start({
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
      await node.put('color', 'blue');
      const asked = fetch(`${node.url}${path}`).then(
        (response) => response.status,
        () => undefined,
      );
      const copies = (): Promise<string[]> => readdir(join(directory, 'snapshots'));
      await eventually(async () => (await copies()).length > 0);
      await node.put('color', 'green');
      expect(await node.stop(), node.output).to.equal(0);
      expect(node.output).to.include('"message":"stopped"');
      expect(await asked).to.not.equal(200);
      expect(await copies()).to.deep.equal([]);
      node = await ServeProcess.start({ dataDirectory: directory });
      expect(await node.get('color')).to.equal('green');
      expect(node.output).to.not.include('replayed');
    });
  }
});
