import { execFileSync } from 'node:child_process';
import { release } from 'node:os';
import { setTimeout as sleep } from 'node:timers/promises';
import { expect } from 'chai';
import { eventually } from '../support/cluster.ts';
import { requires, skipNaming } from '../support/requires.ts';
import type { NodeProcess } from '../support/node-process.ts';
import { startLoneNode } from '../support/start-lone-node.ts';
import { LOOP_DISK_REQUIREMENTS, LoopDisk } from '../faults/torture/rig/loop-disk.ts';
import { Workbench } from '../faults/torture/rig/workbench.ts';

const VALUE_BYTES = 500_000;
/** A disk of 120 MB must hold more than this many values. */
const VALUES_MIN = 80;

describe('a node process whose disk is full', () => {
  let workbench: Workbench;
  let node: NodeProcess | undefined;

  beforeEach(function () {
    requires(this, ...LOOP_DISK_REQUIREMENTS, 'mkfs.btrfs');
    workbench = Workbench.open();
  });

  afterEach(async () => {
    await node?.kill();
    workbench?.close();
  });

  it('goes on reading on btrfs, where a mapped file may not change', async function () {
    if (release().localeCompare('6.17', 'en', { numeric: true }) < 0) skipNaming(this, 'needs Linux 6.17');
    const disk = await LoopDisk.make(workbench, 'disk', { fileSystem: 'btrfs', size: '600M' });
    node = await startLoneNode({
      dataDirectory: `${disk.mountPoint}/data`,
      flags: ['--cache-bytes', '0'],
    });
    await node.set('color', 'blue');
    for (const headroomBytes of [20_000, 100_000]) {
      // What was changed in memory is on the disk by then, so the next change needs new blocks.
      execFileSync('sync', ['--file-system', disk.mountPoint]);
      await disk.fill(headroomBytes);
      execFileSync('sync', ['--file-system', disk.mountPoint]);
      for (let round = 0; round < 12; round += 1) {
        await fetch(`${node.url}/set/size`, { method: 'POST', body: 'x'.repeat(round * 1_000) });
        expect(await node.get('color')).to.equal('blue');
        await sleep(250);
      }
      if (headroomBytes === 20_000) disk.makeRoom();
    }
    expect(await node.stop(), node.stderr).to.equal(0);
  });

  for (const filledBy of ['itself', 'others'] as const) {
    it(`takes deletes, which make room for other writes, where it was filled by ${filledBy}`, async () => {
      const disk = await LoopDisk.make(workbench, 'disk', { size: '120M' });
      node = await startLoneNode({
        dataDirectory: `${disk.mountPoint}/data`,
        flags: [
          '--retention-bytes-min',
          '1MiB',
          '--segment-bytes',
          '4MiB',
          '--checkpoint-interval-ms',
          '500',
        ],
      });
      const { url } = node;
      const put = (key: string): Promise<number> =>
        fetch(`${url}/set/${key}`, { method: 'POST', body: 'x'.repeat(VALUE_BYTES) }).then(
          ({ status }) => status,
        );
      let count = 0;
      // The disk may be full only until a checkpoint shortens the log, which takes long on a busy machine.
      // So the loop retries until the expected number of values is stored.
      for (let refused = 0; refused < (count > VALUES_MIN ? 8 : 100);) {
        const status = await put(`key${count}`);
        expect(status).to.be.oneOf([200, 507]);
        if (status === 200) count += 1;
        else refused += 1;
        if (status === 200 && count <= VALUES_MIN + 1) refused = 0;
        if (status === 507) await sleep(300);
      }
      expect(count, 'of half a megabyte each').to.be.above(VALUES_MIN);
      if (filledBy === 'others') await disk.fill(0);
      const lines = Array.from({ length: count - 5 }, (_, index) => `{"del":"key${index}"}\n`);
      const answer = await fetch(`${url}/import`, { method: 'POST', body: lines.join('') });
      expect(await answer.text()).to.include(`"done","lines":${count - 5}`);
      // What the disk had no room to give back comes with a later write.
      await eventually(
        async () => (await put('again')) === 200 && disk.freeBytes > 0.8 * count * VALUE_BYTES,
        30_000,
      );
      expect(await node.get(`key${count - 1}`)).to.have.length(500_000);
    });
  }
});
