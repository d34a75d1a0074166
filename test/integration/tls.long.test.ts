import { copyFile, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { expect } from 'chai';
import { SCOPES } from '../../lib/protocol/access-token.ts';
import type { BenchDocument } from '../../lib/cli/bench/bench-report.ts';
import { formatToken, newToken } from '../../lib/config/token-file.ts';
import { RealRandom } from '../../lib/env/real-environment.ts';
import { type Finished, shiplog } from '../cli/shiplog-process.ts';
import { type Flags, type NodeProcess, TestCluster, eventually } from '../support/cluster.ts';
import { requires } from '../support/requires.ts';
import { type IssuedCertificate, TestCa, identityIn } from '../support/test-ca.ts';

const NODE_SCOPES = 'URI:urn:shiplog:scope:replication,URI:urn:shiplog:scope:client-write';

describe('a cluster with certificates', function () {
  let cluster: TestCluster;
  let ca: TestCa;

  before(function () {
    requires(this, 'openssl');
  });
  beforeEach(async () => {
    cluster = await TestCluster.create();
    ca = new TestCa(cluster.directory);
    cluster.tls = { ca: ca.certificate };
  });
  afterEach(() => cluster.dispose());

  function flagsOf({ certFile, keyFile }: IssuedCertificate): Flags {
    return { 'cert-file': certFile, 'key-file': keyFile, 'ca-file': ca.certFile };
  }

  async function succeed(
    args: readonly string[],
    variables: Readonly<Record<string, string>>,
  ): Promise<string> {
    const { code, stdout, stderr } = await shiplog(args, { variables });
    expect(code, `${args.join(' ')}: ${stderr}`).to.equal(0);
    return stdout;
  }

  it('replicates, passes writes on, confirms them and changes its primary, with tokens and for all commands', async () => {
    const tokens = SCOPES.map((scope) => newToken(scope, new RealRandom()));
    const tokenFile = join(cluster.directory, 'tokens');
    await writeFile(tokenFile, tokens.map((token) => `${formatToken(token)}\n`).join(''));
    const start = async (name: string, more: Flags = {}): Promise<NodeProcess> => {
      const node = await cluster.spawn(name, {
        ...flagsOf(ca.issue(name)),
        'token-file': tokenFile,
        ...more,
      });
      node.accessToken = tokens.find(({ scope }) => scope === 'client-write')!.secret;
      await node.ready();
      return node;
    };
    const variables = { SHIPLOG_TOKEN_FILE: tokenFile, SHIPLOG_CA_FILE: ca.certFile };
    const a = await start('a');
    await a.fill(300);
    const b = await start('b', { follow: a.url });
    await b.caughtUpWith(a);
    await b.set('through', 'the replica');
    expect(await a.get('through')).to.equal('the replica');
    expect(
      (await b.request('POST', '/set/confirmed?ack=1', { body: 'by b' })).headers['shiplog-ack'],
    ).to.equal('1');
    expect((await a.status()).members.map(({ url }) => url)).to.have.members([a.url, b.url]);

    await succeed(['promote', b.url, '--yes'], variables);
    await eventually(
      async () => (await a.status()).role === 'replica' && (await a.status()).upstream?.connected === true,
    );
    await a.set('after', 'the switchover');
    expect(await b.get('after')).to.equal('the switchover');

    expect(await succeed(['status', b.url], variables)).to.include('primary');
    await succeed(['set', 'k', 'v', '--url', a.url, '--ca-file', ca.certFile], {
      SHIPLOG_TOKEN_FILE: tokenFile,
    });
    await succeed(['verify', a.url, b.url], variables);
    const file = join(cluster.directory, 'all.ndjson');
    await succeed(['export', file, '--url', a.url], variables);
    await succeed(['import', file, '--url', a.url], variables);
    await succeed(['snapshot', 'save', b.url, join(cluster.directory, 'backup')], variables);
    const bench = JSON.parse(
      await succeed(
        ['bench', b.url, '--replica', a.url, '--requests', '400', '--keys', '20', '--clean', '--json'],
        variables,
      ),
    ) as BenchDocument;
    expect(bench.load).to.deep.include({ answered: 400, failed: 0 });
    expect(bench.lag[0]).to.deep.include({ replica: a.url, error: null });
    expect((await b.request('GET', '/metrics')).body).to.match(
      /^shiplog_certificate_expiry_timestamp_seconds \d{10}$/m,
    );
  });

  it('is asked nothing by a command or a node that does not know its CA', async () => {
    const a = await cluster.start('a', flagsOf(ca.issue('a')));
    const stranger = await shiplog(['get', 'k', '--url', a.url]);
    expect(stranger.code).to.equal(4);
    expect(stranger.stderr).to.include('no trusted CA has signed its certificate');
    // Where the system knows it, nobody else has to.
    expect(
      await shiplog(['get', 'k', '--url', a.url], { variables: { SSL_CERT_FILE: ca.certFile } }),
    ).to.include({ code: 3 });
    expect(
      await shiplog(['get', 'k', '--url', a.url, '--ca-file', join(cluster.directory, 'none')]),
    ).to.include({ code: 78 });
    const other = new TestCa(cluster.directory, 'other-ca');
    const b = await cluster.spawn('b', {
      ...flagsOf(ca.issue('b')),
      'ca-file': other.certFile,
      follow: a.url,
    });
    await eventually(() => b.stderr.includes('no trusted CA has signed its certificate'));
    expect((await a.status()).members.map(({ name }) => name)).to.deep.equal(['a']);
  });

  it('lets each certificate do what it is for: that of a client can not replicate or promote', async () => {
    const nodeFlags = (name: string): Flags => ({
      ...flagsOf(ca.issue(name, { altNames: `IP:127.0.0.1,${NODE_SCOPES}` })),
      'client-ca-file': ca.certFile,
    });
    const identityFor = (scope: string): IssuedCertificate =>
      ca.issue(scope, { altNames: `URI:urn:shiplog:scope:${scope}` });
    const client = identityFor('client-write');
    const { certificates, key } = identityIn(client);
    cluster.tls = { ca: ca.certificate, cert: certificates, key };
    const a = await cluster.start('a', nodeFlags('a'));
    const b = await cluster.start('b', { ...nodeFlags('b'), follow: a.url });
    await b.set('through', 'the replica');
    expect(await a.get('through')).to.equal('the replica');
    for (const [method, path] of [
      ['GET', '/wal?after=0'],
      ['POST', '/peer/state'],
      ['POST', '/promote'],
      ['POST', '/forget?node=b'],
    ] as const) {
      const answer = await a.request(method, path);
      expect([answer.status, JSON.parse(answer.body).code], path).to.deep.equal([
        403,
        'certificate-required',
      ]);
    }

    const run = ({ certFile, keyFile }: IssuedCertificate, ...args: readonly string[]): Promise<Finished> =>
      shiplog(args, {
        variables: { SHIPLOG_CA_FILE: ca.certFile, SHIPLOG_CERT_FILE: certFile, SHIPLOG_KEY_FILE: keyFile },
      });
    const stranger = await shiplog(['status', a.url, '--ca-file', ca.certFile]);
    expect(stranger).to.include({ code: 77 }).with.property('stdout').that.includes('no access');
    expect((await shiplog(['get', 'k', '--url', a.url, '--ca-file', ca.certFile])).stderr).to.include(
      'SHIPLOG_CERT_FILE',
    );
    const refused = await run(client, 'promote', b.url, '--yes');
    expect(refused).to.deep.include({ code: 77, stdout: '' });
    expect(refused.stderr).to.include(
      'the certificate of the client is for client-write, expected one for admin',
    );
    expect(await run(identityFor('admin'), 'promote', b.url, '--yes')).to.include({ code: 0 });
    await eventually(async () => (await a.status()).upstream?.connected === true);
    expect((await a.request('POST', '/set/k?ack=1', { body: 'v' })).status).to.equal(200);

    // Certificates of the right CA, too: a replica that has one for clients only is none.
    const c = await cluster.spawn('c', {
      ...nodeFlags('c'),
      'cert-file': client.certFile,
      'key-file': client.keyFile,
      follow: b.url,
    });
    await eventually(() => c.stderr.includes('expected one for replication'));
    expect((await b.status()).members.map(({ name }) => name)).to.have.members(['a', 'b']);
  });

  it('takes up other certificates under load, keeps the old ones while the new are wrong, and drops nothing', async () => {
    const [live, next] = [ca.issue('live'), ca.issue('next')];
    const a = await cluster.start('a', flagsOf(live));
    const b = await cluster.start('b', { ...flagsOf(ca.issue('b')), follow: a.url });
    const count = (text: string): number => a.stderr.split(text).length - 1;
    let isLoaded = true;
    let writes = 0;
    const load = Promise.all(
      Array.from({ length: 8 }, async (_, lane) => {
        for (; isLoaded; writes += 1) await (lane < 4 ? a : b).set(`${lane}`, String(writes));
      }),
    );
    await copyFile(next.certFile, live.certFile);
    await eventually(() => count('the files of certificates are wrong') === 1);
    expect(a.stderr).to.include('key values mismatch');
    await copyFile(next.keyFile, live.keyFile);
    await eventually(() => count('the certificates changed') === 1);
    expect(await subjectOf(a)).to.equal('next');

    const before = writes;
    await eventually(() => writes > before + 100);
    isLoaded = false;
    await load;
    await b.caughtUpWith(a);
  });

  it('can be changed to from plain HTTP: the primary first, then its replicas with its new URL', async () => {
    const a = await cluster.start('a');
    const b = await cluster.start('b', { follow: a.url });
    await b.caughtUpWith(a);
    await a.stop();
    await b.stop();
    const secure = (node: NodeProcess): string => node.url.replace('http:', 'https:');
    a.launch(flagsOf(ca.issue('a')));
    b.launch({ ...flagsOf(ca.issue('b')), follow: secure(a) });
    await eventually(
      async () =>
        (
          await shiplog(['set', 'k', 'v', '--ack', '1', '--url', secure(b)], {
            variables: { SHIPLOG_CA_FILE: ca.certFile },
          })
        ).code === 0,
      20_000,
    );
  });
});

/** Of the certificate that a new connection is shown. */
async function subjectOf(node: NodeProcess): Promise<string> {
  const { connect } = await import('node:tls');
  return await new Promise((resolve, reject) => {
    const socket = connect({ port: node.port, host: '127.0.0.1', rejectUnauthorized: false }, () => {
      resolve(String(socket.getPeerCertificate().subject.CN));
      socket.destroy();
    });
    socket.once('error', reject);
  });
}
