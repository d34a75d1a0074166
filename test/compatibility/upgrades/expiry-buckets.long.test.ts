import { dirname, join } from 'node:path';
import SqliteDatabase from 'better-sqlite3';
import { expect } from 'chai';
import { shiplog } from '../../cli/shiplog-process.ts';
import { CallInjection } from '../../faults/torture/faults/call-fault.ts';
import { POWER_REQUIREMENTS, cutPower } from '../../faults/torture/faults/power.ts';
import { LoopDisk } from '../../faults/torture/rig/loop-disk.ts';
import { Workbench } from '../../faults/torture/rig/workbench.ts';
import { type NodeProcess, TestCluster } from '../../support/cluster.ts';
import { checkOut, isInHistory } from '../../support/previous-version.ts';
import { LAUNCHER } from '../../support/program.ts';
import { requires, skipNaming } from '../../support/requires.ts';

const RELEASE = { version: '1.0.0', commit: 'd26fed8' };
const KEY_COUNT = 20_000;
/** The upgrade record takes fewer writes than this, and the new index more. */
const NTH_WRITE = 60;

describe(`a table of ${RELEASE.version} with expiry times`, () => {
  let workbench: Workbench;
  let cluster: TestCluster;
  let disk: LoopDisk;
  let previous: string;
  let node: NodeProcess;

  beforeEach(async function () {
    requires(this, ...POWER_REQUIREMENTS, 'strace');
    if (!isInHistory(RELEASE)) {
      skipNaming(this, `needs commit ${RELEASE.commit}, which a shallow clone lacks`);
    }
    workbench = Workbench.open();
    cluster = await TestCluster.create();
    disk = await LoopDisk.make(workbench, 'disk');
    previous = checkOut(RELEASE, join(cluster.directory, 'previous'));
    node = await cluster.start('a', { 'data-dir': `${disk.mountPoint}/a` }, previous);
    const lines = Array.from({ length: KEY_COUNT }, (_, index) => ({
      key: `s/${index}`,
      value: 'v',
      ttl: `${60 + index}m`,
    }));
    const body = lines.map((line) => `${JSON.stringify(line)}\n`).join('');
    const imported = await fetch(`${node.url}/import`, {
      method: 'POST',
      body,
      headers: { 'content-type': 'application/x-ndjson' },
    });
    expect(await imported.text()).to.include('"done"');
  });
  afterEach(async () => {
    await cluster?.dispose();
    workbench?.close();
  });

  async function install(program: string): Promise<void> {
    expect(await node.stop()).to.equal(0);
    node.program = program;
    await node.restart();
  }

  async function expectExpiry(key: string): Promise<void> {
    const written = await fetch(`${node.url}/set/${key}?ttl=100ms`, { method: 'POST', body: 'x' });
    const query = `key=${key}&after=${written.headers.get('shiplog-position')}&limit=1&wait=60s`;
    expect(await (await fetch(`${node.url}/watch?${query}`)).text()).to.include('"deleted":"expired"');
  }

  const countKeys = async (): Promise<number> =>
    Number((await node.request('GET', '/keys?prefix=s/&count=true')).body);

  it('can go back until the upgrade is finished', async () => {
    await install(LAUNCHER);
    expect((await node.status()).formats!.waiting).to.deep.equal(['expiryBuckets']);
    await expectExpiry('upgraded');
    await install(previous);
    expect(await countKeys()).to.equal(KEY_COUNT);
    await install(LAUNCHER);
    expect((await shiplog(['upgrade', 'finish', '--url', node.url])).code).to.equal(0);
    await expectExpiry('finished');
    expect(await node.stop()).to.equal(0);
    node.program = previous;
    node.launch();
    expect(await node.exited).to.not.equal(0);
    expect(node.stderr).to.include('has format 13');
  });

  for (const [step, file] of [
    ['is built', 'store.sqlite-wal'],
    ['is checkpointed', 'store.sqlite'],
  ] as const) {
    it(`loses nothing if the power fails while its new index ${step}`, async () => {
      await install(LAUNCHER);
      const directory = `${disk.mountPoint}/a/gen-000001`;
      const fault = { calls: 'write', nth: NTH_WRITE, effect: 'stop' } as const;
      const injection = await CallInjection.attach(node.pid, fault, [join(directory, file)], workbench);
      await node.set('before', 'x');
      expect((await node.request('POST', '/admin/upgrade/finish')).status).to.equal(200);
      await injection.struck(60_000);
      await injection.detach();
      await node.freeze();
      await cutPower([disk]);
      await node.kill();
      await disk.mountAgain();

      await node.restart();
      expect(await countKeys()).to.equal(KEY_COUNT);
      expect(await node.get('before')).to.equal('x');
      await expectExpiry('after');
      expect(await node.stop()).to.equal(0);
      const verified = await shiplog(['verify', dirname(directory)]);
      expect(verified.code, verified.stderr).to.equal(0);
      const database = new SqliteDatabase(join(directory, 'store.sqlite'));
      const indexes = database
        .prepare("SELECT name FROM sqlite_schema WHERE name LIKE 'kv_by%'")
        .pluck()
        .all();
      database.close();
      expect(indexes).to.deep.equal(['kv_by_expiry_bucket']);
    });
  }
});
