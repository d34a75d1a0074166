/** A token has used up its quota on a real pair. The tests run in order, and the last fails over. */
import { writeFile } from 'node:fs/promises';
import { expect } from 'chai';
import { connect } from '../../lib/client/index.ts';
import { shiplog } from '../cli/shiplog-process.ts';
import { spawnGateway } from '../redis/gateway-process.ts';
import { Wire } from '../redis/wire.ts';
import { type Answer, type NodeProcess, TestCluster, eventually } from '../support/cluster.ts';

const ADMIN = 'a'.repeat(40);
const HOSTILE_FOLDER = 'c/\u001b[2J\u009b\n/';
const json = JSON.stringify;

describe('a token with a quota', () => {
  let cluster: TestCluster;
  let primary: NodeProcess;
  let replica: NodeProcess;
  let tokenLine: string;
  let beforeDelete: string;

  const file = (name: string): string => `${cluster.directory}/${name}`;
  const secret = (): string => tokenLine.trim().split(' ').at(-1)!;
  const writeTokens = (line: string): Promise<void> => {
    const other = `client-write name=other prefix=o/ quota=1 ${'o'.repeat(40)}`;
    return writeFile(file('tokens'), `${line}admin ${ADMIN}\nreplication ${'r'.repeat(40)}\n${other}\n`);
  };
  const post = (node: NodeProcess, target: string, body = '', headers = {}): Promise<Answer> =>
    node.request('POST', target, { body, headers: { authorization: `Bearer ${secret()}`, ...headers } });
  const setOnce = (node: NodeProcess): Promise<Answer> =>
    post(node, '/set/c/gone', 'x', { 'idempotency-key': 'once' });

  before(async () => {
    cluster = await TestCluster.create();
    tokenLine = (
      await shiplog(
        'token new client-write --name crawler --prefix c/ --prefix redis/ --quota 1KiB'.split(' '),
      )
    ).stdout;
    await writeFile(file('own'), tokenLine);
    await writeTokens(tokenLine);
    [primary, replica] = await cluster.startPair({
      'token-file': file('tokens'),
      arbiter: `file://${file('arbiter')}`,
    });
    for (const node of cluster.nodes) node.accessToken = ADMIN;
    await setOnce(primary);
    beforeDelete = (await primary.status()).positions.visible;
    const operations = [{ del: 'c/gone' }, { set: `${HOSTILE_FOLDER}large`, value: 'x'.repeat(2_000) }];
    await post(primary, '/batch', json({ operations }));
    for (const node of cluster.nodes) {
      await eventually(async () => (await node.status()).quotas[0]!.usedBytes > 2_000);
    }
  });
  after(() => cluster.dispose());

  it('sees what takes the space with du, where keys stay text', async () => {
    const du = ['du', 'c/', '--url', replica.url, '--token-file', file('own')];
    expect((await shiplog(du)).stdout.split('\n')).to.deep.equal([
      'folder\tkeys\tsize\tshare\tno deadline',
      'c/\\u001b[2J\\u009b\\u000a/\t1\t2.0 KiB\t100%\t100%',
      '(total)\t1\t2.0 KiB\t100%\t100%',
      '',
      'largest keys\tsize',
      'c/\\u001b[2J\\u009b\\u000a/large\t2.0 KiB',
      '',
    ]);
    const { stdout } = await shiplog([...du, '--json', '--delimiter', 'la']);
    expect(stdout).to.match(/^[ -~]+\n$/);
    expect(JSON.parse(stdout)).to.have.nested.property('folders[0].prefix', `${HOSTILE_FOLDER}la`);
  });

  it('adds data in no way, on no node', async () => {
    const writes = [
      ['/set/c/new', 'x'],
      ['/set/c/new?ttl=1h', 'x'],
      ['/incr/c/new', ''],
      ['/batch', json({ operations: [{ set: 'c/new', value: 'x' }] })],
      ['/batch', json({ operations: [{ incr: 'c/new' }] })],
    ] as const;
    for (const node of cluster.nodes) {
      for (const [target, body] of writes) {
        expect(JSON.parse((await post(node, target, body)).body), target).to.include({
          status: 409,
          code: 'quota-exceeded',
        });
      }
    }
    expect((await post(primary, '/import', json({ key: 'c/new', value: 'x' }))).body).to.include(
      'quota-exceeded',
    );
    expect((await post(primary, `/undo?key=c/gone&to=${beforeDelete}`)).body).to.include('quota-exceeded');
    expect((await primary.request('GET', '/keys?count=true')).body).to.equal('1');
    expect((await primary.request('GET', '/metrics')).body)
      .to.include('shiplog_quota_bytes{token="crawler"} 1024\n')
      .and.include('shiplog_quota_used_bytes{token="crawler"} 2015\n')
      .and.include('shiplog_quota_refusals_total{token="crawler"} 12\n');
  });

  it('sees only its own quota, and one refusal for a call of the client', async () => {
    const [quota] = (await primary.status()).quotas;
    const client = connect([primary.url, replica.url], { token: secret() });
    expect(await client.set('c/new', 'x').catch((error: unknown) => error)).to.include({
      code: 'quota-exceeded',
    });
    const { body } = await primary.request('GET', '/status', {
      headers: { authorization: `Bearer ${secret()}` },
    });
    expect(JSON.parse(body)).to.deep.include({ quotas: [{ ...quota, refusals: quota!.refusals + 1 }] });
  });

  it('fails only the commands of a Redis gateway that add data', async () => {
    await primary.set('redis/0/small', 'x');
    await using gateway = await spawnGateway(cluster.nodes, '--no-password', '--token-file', file('own'));
    using wire = new Wire(gateway.port);
    const [set, del] = await wire.pipeline([
      ['set', 'new', 'x'.repeat(20)],
      ['del', 'small'],
    ]);
    expect(set).to.match(/^-ERR quota-exceeded: the keys of the token crawler take 2.0 KiB/);
    expect(del).to.equal(':1\r\n');
  });

  it('stays refused after a failover, except for a retry, until the quota is raised', async () => {
    await eventually(async () => (await replica.status()).failover!.isPossible);
    await primary.kill();
    await eventually(async () => (await replica.request('GET', '/primary')).status === 200);
    expect((await post(replica, '/set/c/new', 'x')).status).to.equal(409);
    expect((await setOnce(replica)).status).to.equal(200);
    await writeTokens(tokenLine.replace('=1KiB', '=1MiB'));
    await eventually(async () => (await post(replica, '/set/c/new', 'x')).status === 200);
  });
});
