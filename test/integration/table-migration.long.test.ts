import { statSync } from 'node:fs';
import { globalAgent } from 'node:http';
import { join } from 'node:path';
import SqliteDatabase from 'better-sqlite3';
import { expect } from 'chai';
import { formatOf } from '../../lib/storage/sqlite/format/table-migration.ts';
import { shiplog } from '../cli/shiplog-process.ts';
import { CallInjection } from '../faults/torture/faults/call-fault.ts';
import { POWER_REQUIREMENTS, cutPower } from '../faults/torture/faults/power.ts';
import { makeTemporaryDirectory } from '../env/temporary-directory.ts';
import { LoopDisk } from '../faults/torture/rig/loop-disk.ts';
import { Workbench } from '../faults/torture/rig/workbench.ts';
import { TestCluster } from '../support/cluster.ts';
import { NodeProcess } from '../support/node-process.ts';
import { BEFORE_CHECKSUMS, checkOut, isInHistory } from '../support/previous-version.ts';
import { LAUNCHER } from '../support/program.ts';
import { requires, skipNaming } from '../support/requires.ts';

const KEY_COUNT = 20_000;
/** The migration writes each of its files more often than this. */
const NTH_WRITE = 60;

describe('a node whose table is of release 1.2.0', () => {
  let checkout: Awaited<ReturnType<typeof makeTemporaryDirectory>> | undefined;
  let old: string;
  let workbench: Workbench;
  let cluster: TestCluster;
  let disk: LoopDisk;
  let node: NodeProcess;
  let dataDirectory: string;
  let table: string;

  before(async function () {
    requires(this, ...POWER_REQUIREMENTS, 'strace');
    if (!isInHistory(BEFORE_CHECKSUMS)) skipNaming(this, 'needs release 1.2.0, which a shallow clone lacks');
    checkout = await makeTemporaryDirectory();
    old = checkOut(BEFORE_CHECKSUMS, checkout.path);
  });
  after(() => checkout?.remove());

  beforeEach(async () => {
    workbench = Workbench.open();
    cluster = await TestCluster.create();
    disk = await LoopDisk.make(workbench, 'disk');
    dataDirectory = join(disk.mountPoint, 'a');
    table = join(dataDirectory, 'gen-000001/store.sqlite');
    node = await cluster.start('a', { 'data-dir': dataDirectory }, old);
    const lines = Array.from({ length: KEY_COUNT }, (_, index) => ({
      key: `s/${index}`,
      value: 'v',
      ttl: `${60 + index}m`,
    }));
    const imported = await fetch(`${node.url}/import`, {
      method: 'POST',
      body: lines.map((line) => `${JSON.stringify(line)}\n`).join(''),
      headers: { 'content-type': 'application/x-ndjson' },
    });
    expect(await imported.text()).to.include('"done"');
    expect(await node.stop()).to.equal(0);
  });
  afterEach(async () => {
    await cluster?.dispose();
    workbench?.close();
  });

  /** Starts this release, and freezes it after its n-th write to the file. */
  async function freezeAtWrite(nth: number, file: string): Promise<NodeProcess> {
    const { launcher, injection } = CallInjection.prepare(
      { calls: 'write', nth, effect: 'stop' },
      [file],
      workbench,
    );
    const options = { name: 'a', dataDirectory, port: node.port, flags: {}, launcher };
    const struck = new NodeProcess({ ...options, environment: process.env, agent: globalAgent });
    cluster.nodes.push(struck);
    struck.launch();
    await injection.struck(60_000);
    return struck;
  }

  async function expectAllKeysWith(program: string): Promise<void> {
    node.program = program;
    await node.restart();
    expect((await node.request('GET', '/keys?prefix=s/&count=true')).body).to.equal(`${KEY_COUNT}`);
    expect(await node.get('s/0')).to.equal('v');
  }

  async function expectMigration(): Promise<void> {
    await expectAllKeysWith(LAUNCHER);
    const written = await fetch(`${node.url}/set/brief?ttl=100ms`, { method: 'POST', body: 'x' });
    const query = `key=brief&after=${written.headers.get('shiplog-position')}&limit=1&wait=60s`;
    expect(await (await fetch(`${node.url}/watch?${query}`)).text()).to.include('"deleted":"expired"');
    expect(await node.stop()).to.equal(0);
    const verified = await shiplog(['verify', dataDirectory]);
    expect(verified.code, verified.stderr).to.equal(0);
    const database = new SqliteDatabase(table);
    const format = formatOf(database);
    database.close();
    expect(format).to.equal(14);
  }

  for (const [step, suffix] of [
    ['written', '-wal'],
    ['checkpointed', ''],
  ] as const) {
    it(`loses nothing if the power fails while the checksums are ${step}`, async () => {
      const struck = await freezeAtWrite(NTH_WRITE, table + suffix);
      await cutPower([disk]);
      await struck.kill();
      await disk.mountAgain();
      await expectMigration();
    });
  }

  it('still starts with 1.2.0 after kills and a full disk during the migration', async () => {
    // Each page takes two writes to the WAL, and the rows fill more than 100 pages.
    const nths = [1, 100].map((first) => first + Math.floor(100 * Math.random()));
    for (const nth of nths) await (await freezeAtWrite(nth, `${table}-wal`)).kill();
    await expectAllKeysWith(old).catch((cause: unknown) => {
      throw new Error(`after kills at the writes ${nths.join()}`, { cause });
    });
    expect(await node.stop()).to.equal(0);

    // The disk fills up after the migration has found enough room.
    const struck = await freezeAtWrite(NTH_WRITE, `${table}-wal`);
    await disk.fill(0);
    struck.thaw();
    expect(await struck.ended(60_000)).to.not.equal(0);
    expect(struck.stderr).to.match(/needs \d+ free bytes.*did not take them/);
    expect(statSync(`${table}-wal`, { throwIfNoEntry: false })?.size ?? 0).to.equal(0);
    disk.makeRoom();
    await expectAllKeysWith(old);
    expect(await node.stop()).to.equal(0);
    await expectMigration();
  });
});
