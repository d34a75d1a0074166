import { globalAgent } from 'node:http';
import { join } from 'node:path';
import SqliteDatabase from 'better-sqlite3';
import { expect } from 'chai';
import { shiplog } from '../cli/shiplog-process.ts';
import { CallInjection } from '../faults/torture/faults/call-fault.ts';
import { POWER_REQUIREMENTS, cutPower } from '../faults/torture/faults/power.ts';
import { LoopDisk } from '../faults/torture/rig/loop-disk.ts';
import { Workbench } from '../faults/torture/rig/workbench.ts';
import { BACK_TO_FORMAT_8 } from '../storage/sqlite/worn-table.ts';
import { TestCluster } from '../support/cluster.ts';
import { NodeProcess } from '../support/node-process.ts';
import { requires } from '../support/requires.ts';

const KEY_COUNT = 20_000;
/** The new index takes more writes than this. */
const NTH_WRITE = 60;

describe('a node whose table has an old index of expiry times', () => {
  let workbench: Workbench;
  let cluster: TestCluster;
  let disk: LoopDisk;
  let node: NodeProcess;
  let dataDirectory: string;
  let table: string;

  beforeEach(async function () {
    requires(this, ...POWER_REQUIREMENTS, 'strace');
    workbench = Workbench.open();
    cluster = await TestCluster.create();
    disk = await LoopDisk.make(workbench, 'disk');
    dataDirectory = join(disk.mountPoint, 'a');
    table = join(dataDirectory, 'gen-000001/store.sqlite');
    node = await cluster.start('a', { 'data-dir': dataDirectory });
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
    new SqliteDatabase(table).exec(`PRAGMA synchronous = FULL; ${BACK_TO_FORMAT_8}`).close();
  });
  afterEach(async () => {
    await cluster?.dispose();
    workbench?.close();
  });

  for (const [step, suffix] of [
    ['is built', '-wal'],
    ['is checkpointed', ''],
  ] as const) {
    it(`loses nothing if the power fails while its new index ${step}`, async () => {
      const fault = { calls: 'write', nth: NTH_WRITE, effect: 'stop' } as const;
      const { launcher, injection } = CallInjection.prepare(fault, [table + suffix], workbench);
      const options = { name: 'a', dataDirectory, port: node.port, flags: {}, launcher };
      const struck = new NodeProcess({ ...options, environment: process.env, agent: globalAgent });
      cluster.nodes.push(struck);
      struck.launch();
      await injection.struck(60_000);
      await cutPower([disk]);
      await struck.kill();
      await disk.mountAgain();

      await node.restart();
      expect((await node.request('GET', '/keys?prefix=s/&count=true')).body).to.equal(`${KEY_COUNT}`);
      const written = await fetch(`${node.url}/set/brief?ttl=100ms`, { method: 'POST', body: 'x' });
      const query = `key=brief&after=${written.headers.get('shiplog-position')}&limit=1&wait=60s`;
      expect(await (await fetch(`${node.url}/watch?${query}`)).text()).to.include('"deleted":"expired"');
      expect(await node.stop()).to.equal(0);
      const verified = await shiplog(['verify', dataDirectory]);
      expect(verified.code, verified.stderr).to.equal(0);
      const database = new SqliteDatabase(table);
      const indexes = database
        .prepare("SELECT name FROM sqlite_schema WHERE name LIKE 'kv_by%'")
        .pluck()
        .all();
      database.close();
      expect(indexes).to.deep.equal(['kv_by_expiry_bucket']);
    });
  }
});
