import { spawnSync } from 'node:child_process';
import { writeFile } from 'node:fs/promises';
import SqliteDatabase from 'better-sqlite3';
import { expect } from 'chai';
import { type NodeProcess, TestCluster, eventually } from '../support/cluster.ts';
import { connect } from '../../lib/client/index.ts';
import { loggedKey } from '../../lib/env/observe/logged-key.ts';
import { changeTable, damageRow, flipKey, renewChecksums } from '../support/damage-row.ts';
import { LAUNCHER } from '../support/program.ts';

describe('a table that somebody has changed behind the back of its node', () => {
  let cluster: TestCluster;

  beforeEach(async () => {
    cluster = await TestCluster.create();
  });
  afterEach(() => cluster.dispose());

  async function startPair(): Promise<readonly [NodeProcess, NodeProcess]> {
    const primary = await cluster.start('primary', { 'cache-bytes': 0 });
    const replica = await cluster.start('replica', { 'cache-bytes': 0, follow: primary.url });
    await primary.fill(500);
    await primary.set('unique-key', 'right');
    await replica.digest(await primary.visibleLsn());
    await primary.digest(await primary.visibleLsn());
    return [primary, replica];
  }

  async function expectEqual(...nodes: readonly NodeProcess[]): Promise<void> {
    for (const node of nodes) await eventually(async () => (await verdictOf(node)) === 'sound');
    expect(shiplog('verify', ...nodes.map(({ url }) => url))).to.include({ status: 0 });
  }

  it('repairs different rows on both nodes from each other', async () => {
    const [primary, replica] = await startPair();
    changeTable(await primary.databasePath(), "UPDATE kv SET value = 'forged' WHERE key = 'key1'");
    changeTable(await replica.databasePath(), "UPDATE kv SET digest = digest + 2 WHERE key = 'key2'");
    for (const [node, key, value] of [
      [primary, 'key1', '1'],
      [replica, 'key2', '2'],
    ] as const) {
      const { body } = await node.request('GET', `/get/${key}?read=any`);
      // The scrub may have found the row before this read, so the node may have repaired it already.
      if (body !== value) expect(body).to.include('row-damaged');
      await eventually(async () =>
        (await node.request('GET', '/metrics')).body.includes('\nshiplog_table_repairs_total 1\n'),
      );
      expect(await node.get(key)).to.equal(value);
      await eventually(() => node.stderr.includes('repaired a damaged row from a peer'));
      expect(node.stderr)
        .to.include("this node's table is damaged")
        .and.not.include('differ from the primary');
    }
    await expectEqual(primary, replica);
  });

  it('fetches a new copy for a flipped index, but first gives the primary the row that only it has', async () => {
    const [primary, replica] = await startPair();
    await replica.stop();
    flipKey(await replica.databasePath(), 'unique-key', 'index');
    changeTable(await primary.databasePath(), "UPDATE kv SET value = 'forged' WHERE key = 'key1'");
    await replica.restart();
    await eventually(async () => !(await replica.databasePath()).includes('gen-000001'));
    await expectEqual(primary, replica);
    expect([await replica.get('unique-key'), await primary.get('key1')]).to.deep.equal(['right', '1']);
    expect((await replica.request('GET', '/metrics')).body).to.match(/^shiplog_table_repairs_total [1-9]/m);
  });

  it('fetches a new copy for a flipped cluster id, which would go into its backups', async () => {
    const [primary, replica] = await startPair();
    await replica.stop();
    changeTable(await replica.databasePath(), `UPDATE applied SET cluster_id = '${'0'.repeat(32)}'`);
    await replica.restart();
    await eventually(async () => !(await replica.databasePath()).includes('gen-000001'));
    await expectEqual(primary, replica);
  });

  it('is only reported if it differs from the primary with sound rows, and is replaced by a rejoin', async () => {
    const [primary, replica] = await startPair();
    await damageRow(replica, 'key77', 'forged');
    await eventually(async () => (await primary.status()).followers[0]?.table.verdict === 'damaged');
    expect(shiplog('verify', primary.url, replica.url)).to.include({ status: 5 });
    expect(replica.stderr).to.include("this node's table is damaged").and.include('shiplog rejoin URL');
    expect((await replica.request('GET', '/readyz')).status).to.equal(200);
    expect((await replica.request('GET', '/metrics')).body).to.include('\nshiplog_table_sound 0\n');
    expect((await replica.request('GET', '/metrics')).body).to.include('{check="table",verdict="failed"} 1');

    expect(shiplog('rejoin', replica.url, '--yes')).to.include({ status: 0 });
    await expectEqual(primary, replica);
    expect((await replica.request('GET', '/metrics')).body).to.include('{check="table",verdict="ok"} 1');
    expect(await replica.get('key77')).to.equal('77');
  });

  it('fails only the damaged keys of a lone node, names them, and lets a write, a delete and an undo heal them', async () => {
    const node = await cluster.start('primary', { 'cache-bytes': 0 });
    await node.fill(10);
    const { visible } = (await node.status()).positions;
    await node.set('key3', 'later');
    await node.digest(await node.visibleLsn());
    changeTable(
      await node.databasePath(),
      "UPDATE kv SET value = 'forged' WHERE key IN ('key1', 'key2', 'key3')",
    );
    const client = connect(node.url);
    const reads = ['key0', 'key1', 'key2', 'key3', 'key4'].map((key) =>
      client.get(key).catch(({ code }: { code: string }) => code),
    );
    expect(await Promise.all(reads)).to.deep.equal(['0', 'row-damaged', 'row-damaged', 'row-damaged', '4']);
    expect((await node.status()).table.damagedKeys).to.have.members(['key1', 'key2', 'key3']);
    expect(node.stderr).not.to.include('key1');
    for (const target of ['/snapshot', '/export']) {
      expect((await node.request('GET', target)).body, target).to.include('row-damaged');
    }
    expect((await node.request('POST', '/incr/key1')).status).to.equal(503);

    expect(shiplog('undo', '--url', node.url, '--to', visible, '--prefix', 'key3', '--yes')).to.include({
      status: 0,
    });
    await node.set('key1', 'new');
    await node.delete('key2');
    expect(await Promise.all(['key1', 'key2', 'key3'].map((key) => node.get(key)))).to.deep.equal([
      'new',
      undefined,
      '3',
    ]);
    await eventually(async () => (await verdictOf(node)) === 'sound');
  });

  for (const isAlone of [true, false]) {
    it(
      isAlone ? 'deletes an expired row on a lone node' : 'repairs an expired row of a pair first',
      async () => {
        const node = await cluster.start('primary', { 'scrub-interval-ms': 0 });
        const nodes = isAlone
          ? [node]
          : [node, await cluster.start('replica', { 'cache-bytes': 0, follow: node.url })];
        await connect(node.url).set('session', 'right', { ttl: '1h' });
        for (const each of nodes) await each.digest(await node.visibleLsn());
        await node.stop();
        for (const each of nodes) {
          const database = new SqliteDatabase(await each.databasePath());
          database.exec('UPDATE kv SET expires_at_ms = 1000; UPDATE expiry_blocks SET earliest_ms = 1000');
          renewChecksums(database);
          database.close();
        }
        changeTable(await node.databasePath(), "UPDATE kv SET value = 'forged'");
        await node.restart();
        await eventually(async () =>
          (await node.request('GET', '/metrics')).body.includes('\nshiplog_keys_expired_total 1\n'),
        );
        expect(node.stderr).to.include("this node's table is damaged");
        expect(node.stderr.includes('repaired a damaged row from a peer')).to.equal(!isAlone);
        await eventually(async () => (await node.request('GET', '/snapshot')).status === 200);
      },
    );
  }

  it('names a damaged key only to an admin', async () => {
    const secretOf = (name: string): string => name.padEnd(40, '0');
    const file = `${cluster.directory}/tokens`;
    const lines = { admin: 'admin', monitor: 'monitor', shop: 'client-write prefix=shop/' };
    await writeFile(
      file,
      Object.entries(lines).map(([name, grant]) => `${grant} ${secretOf(name)}\n`),
    );
    const node = await cluster.start('primary', { 'cache-bytes': 0, 'token-file': file });
    node.accessToken = secretOf('admin');
    await node.set('bank/7', 'right');
    await node.digest(await node.visibleLsn());
    changeTable(await node.databasePath(), "UPDATE kv SET value = 'forged'");
    expect((await node.request('GET', '/get/bank/7')).status).to.equal(503);
    expect((await node.status()).table.damagedKeys).to.deep.equal(['bank/7']);
    // A backup and the archive's first snapshot fail at the row, and their errors go into the log and the status.
    await node.stop();
    await node.restart({ archive: `file://${cluster.directory}/archive`, 'archive-interval-ms': '200ms' });
    expect((await node.request('GET', '/snapshot')).status).to.equal(503);
    await eventually(async () => (await node.status()).archive?.error?.includes('checksum') === true);
    expect(node.stderr).to.include(loggedKey('bank/7')).and.not.include('bank/7');
    for (const name of ['monitor', 'shop']) {
      node.accessToken = secretOf(name);
      const { status, body } = await node.request('GET', '/status');
      expect([status, body.includes('bank/7')], name).to.deep.equal([200, false]);
    }
  });

  it('is found by the next reading of the table, also on a primary', async () => {
    const primary = await cluster.start('primary', { 'scrub-interval-ms': '1s' });
    await primary.fill(100);
    await eventually(async () => (await verdictOf(primary)) === 'sound');
    const database = new SqliteDatabase(await primary.databasePath());
    database.exec("DELETE FROM kv WHERE key = 'key7'");
    database.close();
    await eventually(async () => (await verdictOf(primary)) === 'damaged');
  });
});

async function verdictOf(node: NodeProcess): Promise<string> {
  return (await node.status()).table.verdict;
}

function shiplog(...args: readonly string[]): { readonly status: number | null; readonly stderr: string } {
  return spawnSync(LAUNCHER, args, { encoding: 'utf8' });
}
