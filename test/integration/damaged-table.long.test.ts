import { spawnSync } from 'node:child_process';
import SqliteDatabase from 'better-sqlite3';
import { expect } from 'chai';
import { type NodeProcess, TestCluster, eventually } from '../support/cluster.ts';
import { LAUNCHER } from '../support/program.ts';

describe('a table that somebody has changed behind the back of its node', () => {
  let cluster: TestCluster;

  beforeEach(async () => {
    cluster = await TestCluster.create();
  });
  afterEach(() => cluster.dispose());

  it('is found while the replica runs, named, and replaced; its readiness does not change', async () => {
    const primary = await cluster.start('primary');
    const replica = await cluster.start('replica', { follow: primary.url });
    await primary.fill(500);
    await eventually(async () => (await verdictOf(replica)) === 'sound');
    expect(shiplog('verify', primary.url, replica.url)).to.include({ status: 0 });

    const database = new SqliteDatabase(await replica.databasePath());
    expect(database.prepare("UPDATE kv SET value = 'forged' WHERE key = 'key77'").run().changes).to.equal(1);
    database.close();
    const { status, stderr } = shiplog('verify', primary.url, replica.url);
    expect(status).to.equal(5);
    expect(stderr)
      .to.include(`${replica.url} has rows that differ from what it has written`)
      .and.include('the nodes differ');
    expect(stderr).not.to.include(`${primary.url} has rows`);

    expect(await verdictOf(replica)).to.equal('damaged');
    expect(replica.stderr).to.include("this node's table is damaged").and.include('shiplog rejoin URL');
    await eventually(async () => (await primary.status()).followers[0]?.table.verdict === 'damaged');
    expect((await replica.request('GET', '/readyz')).status).to.equal(200);
    expect((await replica.request('GET', '/metrics')).body).to.include('\nshiplog_table_sound 0\n');
    expect((await replica.request('GET', '/metrics')).body).to.include('{check="table",verdict="failed"} 1');

    expect(shiplog('rejoin', replica.url, '--yes')).to.include({ status: 0 });
    await eventually(
      async () =>
        (await replica.request('GET', '/readyz')).status === 200 && (await verdictOf(replica)) === 'sound',
      20_000,
    );
    expect((await replica.request('GET', '/metrics')).body).to.include('{check="table",verdict="ok"} 1');
    expect(await replica.get('key77')).to.equal('77');
    expect(shiplog('verify', primary.url, replica.url)).to.include({ status: 0 });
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
