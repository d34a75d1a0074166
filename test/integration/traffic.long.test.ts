import { spawnSync } from 'node:child_process';
import { writeFile } from 'node:fs/promises';
import { expect } from 'chai';
import type { TrafficDocument } from '../../lib/protocol/traffic-document.ts';
import { type NodeProcess, TestCluster, eventually, pause } from '../support/cluster.ts';

const TOKENS = {
  admin: 'admin',
  peers: 'replication',
  shop: 'client-write name=shop',
  crawler: 'client-write name=crawler prefix=crawler/',
  prometheus: 'monitor name=prometheus',
};
type TokenName = keyof typeof TOKENS;
const HOSTILE_KEY = 'a\u001b[2J\nb';

describe('the traffic of a pair', () => {
  let cluster: TestCluster;
  let primary: NodeProcess;
  let replica: NodeProcess;

  before(async () => {
    cluster = await TestCluster.create();
    const file = `${cluster.directory}/tokens`;
    const lines = Object.entries(TOKENS).map(([name, line]) => `${line} ${secretOf(name)}`);
    await writeFile(file, `${lines.join('\n')}\n`, { mode: 0o600 });
    for (const name in TOKENS) {
      await writeFile(`${cluster.directory}/${name}`, secretOf(name), { mode: 0o600 });
    }
    [primary, replica] = await cluster.startPair({ 'token-file': file, 'slow-call-ms': '900ms' });
    primary.accessToken = replica.accessToken = secretOf('admin');
  });
  after(() => cluster.dispose());

  function top(token: TokenName) {
    const flags = ['--url', primary.url, '--token-file', `${cluster.directory}/${token}`];
    return spawnSync(primary.program, ['top', ...flags], { encoding: 'utf8' });
  }

  it('counts each call once, by token, address and key, and shows keys as text', async () => {
    const callsOfReplica = async () =>
      (await trafficOf(primary)).clients.find(({ token }) => token === 'replication')?.calls;
    const callsToJoin = await callsOfReplica();
    for (const node of [primary, replica]) {
      for (let round = 0; round < 5; round += 1) await call(node, 'shop', 'PUT /set/cart', 'four');
      await call(node, 'shop', 'GET /get/cart');
      await call(node, 'crawler', 'GET /get/cart');
      await call(node, 'prometheus', 'PUT /set/cart', 'v');
    }
    await call(replica, 'admin', 'POST /mget', JSON.stringify({ keys: ['cart', HOSTILE_KEY] }));
    await call(
      replica,
      'admin',
      'POST /batch',
      JSON.stringify({ operations: [{ set: 'cart', value: 'v' }] }),
    );
    const { status, stdout } = top('admin');
    expect(status).to.equal(0);
    expect(stdout).to.include('shop\t127.0.0.1\t12\t0\t40 B\t28 B\n');
    for (const name of ['crawler', 'prometheus']) expect(stdout).to.include(`${name}\t127.0.0.1\t2\t2\t`);
    expect(stdout).to.include('cart\t3\t11\na\\u001b[2J\\u000ab\t1\t0\n');
    expect(await callsOfReplica()).to.equal(callsToJoin);
    const metrics = await (await call(replica, 'prometheus', 'GET /metrics')).text();
    expect(metrics).to.include('shiplog_token_calls_total{token="shop"} 6\n').and.not.to.include('cart');
  });

  it('counts the bytes of an export', async () => {
    await primary.set('crawler/page', 'x'.repeat(100_000));
    await (await call(primary, 'crawler', 'GET /export?prefix=crawler/')).text();
    const { clients } = await trafficOf(primary);
    expect(clients.find(({ token }) => token === 'crawler')!.sentBytes).to.be.within(100_000, 103_000);
  });

  it('is hidden from a limited token and from a monitor', () => {
    for (const token of ['crawler', 'prometheus'] as const) {
      const result = top(token);
      expect(result).to.include({ status: 77, stdout: '' });
      expect(result.stderr).to.match(/without prefixes|expected one for client-read/);
    }
  });

  it('logs a write that has waited for the replica, without its value', async () => {
    const lsn = await primary.visibleLsn();
    replica.signal('SIGSTOP');
    const writing = call(primary, 'shop', 'PUT /set/late?ack=1&timeout=20s', 'private');
    await eventually(async () => (await primary.visibleLsn()) > lsn);
    // This request takes the place of the write in the shared input buffer.
    await call(primary, 'shop', 'GET /get/other');
    await pause(1_000);
    replica.signal('SIGCONT');
    await writing;
    const slow = (await trafficOf(primary)).slowCalls[0]!;
    expect(slow).to.include({ call: 'set', key: 'late', token: 'shop', address: '127.0.0.1', status: 200 });
    expect(slow.phases.replicaMs).to.be.within(990, slow.durationMs);
    await eventually(() => /a call was slow.*"key":"#[\da-f]{8}".*"replicaMs"/.test(primary.stderr));
    expect(primary.stderr).not.to.include('private');
    expect(top('admin').stdout).to.include('\tprimary\tset late\tshop\t');
  });

  it('is shown without a node that is down, with a warning', async () => {
    await replica.kill();
    const { status, stdout, stderr } = top('admin');
    expect(status).to.equal(4);
    expect(stdout).to.include('shop');
    expect(stderr).to.include(`${replica.url} is not counted`);
  });
});

function secretOf(name: string): string {
  return name.padEnd(40, '0');
}

function call(node: NodeProcess, token: TokenName, line: string, body?: string): Promise<Response> {
  const [method, target] = line.split(' ') as [string, string];
  const headers = {
    authorization: `Bearer ${secretOf(token)}`,
    'content-type': method === 'POST' ? 'application/json' : 'text/plain',
  };
  return fetch(node.url + target, { method, headers, body: body ?? null });
}

async function trafficOf(node: NodeProcess): Promise<TrafficDocument> {
  return (await (await call(node, 'admin', 'GET /traffic')).json()) as TrafficDocument;
}
