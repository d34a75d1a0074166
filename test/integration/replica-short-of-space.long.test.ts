import { mkdirSync, symlinkSync } from 'node:fs';
import { expect } from 'chai';
import { MIB } from '../../lib/base/limits.ts';
import { TestCluster } from '../support/cluster.ts';
import type { NodeProcess } from '../support/node-process.ts';
import { requires } from '../support/requires.ts';
import { LOOP_DISK_REQUIREMENTS, LoopDisk } from '../faults/torture/rig/loop-disk.ts';
import { Workbench } from '../faults/torture/rig/workbench.ts';

const VALUE = 'x'.repeat(MIB / 2);
/** The replica's disk holds these values in its table, but not in its log as well. */
const VALUE_COUNT = 120;
const FREE_BYTES = 115 * MIB;
const CATCH_UP_MS = 60_000;

describe('a replica whose disk has less space than that of its primary', function () {
  this.timeout(2 * CATCH_UP_MS);
  let workbench: Workbench;
  let cluster: TestCluster;
  let primary: NodeProcess;
  let replica: NodeProcess;

  beforeEach(async function () {
    requires(this, ...LOOP_DISK_REQUIREMENTS);
    workbench = Workbench.open();
    cluster = await TestCluster.create();
    const disk = await LoopDisk.make(workbench, 'replica', { size: '200M' });
    mkdirSync(`${disk.mountPoint}/data`);
    symlinkSync(`${disk.mountPoint}/data`, `${cluster.directory}/replica`);
    await disk.fill(FREE_BYTES);
    [primary, replica] = await cluster.startPair();
  });

  afterEach(async () => {
    await cluster?.dispose();
    workbench?.close();
  });

  async function writeBurst(): Promise<void> {
    for (let index = 0; index < VALUE_COUNT; index += 1) await primary.set(`key${index}`, VALUE, 'local');
  }

  async function expectAllValues(): Promise<void> {
    await replica.caughtUpWith(primary, CATCH_UP_MS);
    const lsn = await primary.visibleLsn();
    expect(await replica.digest(lsn)).to.equal(await primary.digest(lsn));
  }

  it('stores a burst that fits into its table', async () => {
    await writeBurst();
    await expectAllValues();
  });

  it('catches up with writes that fit into its table', async () => {
    await replica.stop();
    await writeBurst();
    await replica.restart();
    await expectAllValues();
  });
});
