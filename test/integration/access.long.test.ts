import { rm, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { expect } from 'chai';
import { type AccessToken, SCOPES, type Scope } from '../../lib/protocol/access-token.ts';
import { formatToken, newToken } from '../../lib/config/token-file.ts';
import { RealRandom } from '../../lib/env/real-environment.ts';
import { type Finished, shiplog } from '../cli/shiplog-process.ts';
import { type NodeProcess, TestCluster, eventually } from '../support/cluster.ts';

const RANDOM = new RealRandom();

describe('a cluster with access tokens', () => {
  let cluster: TestCluster;
  let tokens: Readonly<Record<Scope, AccessToken>>;
  let tokenFile: string;
  const everySecret: string[] = [];

  beforeEach(async () => {
    cluster = await TestCluster.create();
    tokens = Object.fromEntries(SCOPES.map((scope) => [scope, freshToken(scope)])) as typeof tokens;
    tokenFile = await fileOf('tokens', Object.values(tokens));
  });
  afterEach(async () => {
    const logs = cluster.nodes.map((node) => node.stderr).join('');
    await cluster.dispose();
    expect(
      everySecret.filter((secret) => logs.includes(secret)),
      'tokens in logs',
    ).to.deep.equal([]);
  });

  function freshToken(scope: Scope): AccessToken {
    const token = newToken(scope, RANDOM);
    everySecret.push(token.secret);
    return token;
  }

  async function fileOf(name: string, content: readonly AccessToken[]): Promise<string> {
    const path = join(cluster.directory, name);
    await writeFile(path, content.map((token) => `${formatToken(token)}\n`).join(''), { mode: 0o600 });
    return path;
  }

  async function start(name: string, flags: Readonly<Record<string, string>> = {}): Promise<NodeProcess> {
    const node = await cluster.start(name, { 'token-file': tokenFile, ...flags });
    node.accessToken = tokens['client-write'].secret;
    return node;
  }

  /** A command that shows what the file holds; without a name, that of the nodes. */
  async function run(args: readonly string[], file = tokenFile): Promise<Finished> {
    return shiplog(args, { variables: { SHIPLOG_TOKEN_FILE: file } });
  }

  async function succeed(args: readonly string[]): Promise<string> {
    const { code, stdout, stderr } = await run(args);
    expect(code, `${args.join(' ')}: ${stderr}`).to.equal(0);
    return stdout;
  }

  it('bootstraps, follows, passes writes on and changes its primary', async () => {
    const a = await start('a');
    await a.fill(300);
    const b = await start('b', { follow: a.url });
    await b.caughtUpWith(a);
    await b.set('through', 'the replica');
    expect(await a.get('through')).to.equal('the replica');
    const confirmed = await b.request('POST', '/set/confirmed?ack=1', { body: 'by b' });
    expect(confirmed.headers['shiplog-ack']).to.equal('1');

    await succeed(['promote', b.url, '--yes']);
    await eventually(
      async () => (await a.status()).role === 'replica' && (await a.status()).upstream?.connected === true,
    );
    await a.set('after', 'the switchover');
    expect(await b.get('after')).to.equal('the switchover');

    await a.kill();
    const c = await start('c', { follow: b.url });
    await c.caughtUpWith(b);
    expect(await c.get('key299')).to.equal('299');
  });

  it('refuses a request with no token or an unknown one', async () => {
    const a = await start('a');
    await a.set('k', 'v');
    for (const authorization of ['', 'Bearer nobody']) {
      for (const [method, path] of [
        ['GET', '/get/k'],
        ['POST', '/set/k'],
        ['GET', '/snapshot'],
        ['GET', '/wal?after=0'],
        ['POST', '/peer/state'],
        ['POST', '/promote'],
      ] as const) {
        expect(
          (await a.request(method, path, { headers: { authorization } })).status,
          `${method} ${path}`,
        ).to.equal(401);
      }
    }
    expect((await a.request('GET', '/wal?after=0')).status).to.equal(403);
    const stranger = await cluster.spawn('stranger', { follow: a.url });
    await eventually(() => stranger.stderr.includes('the request bears no access token'));
    expect((await a.status()).members.map(({ name }) => name)).to.deep.equal(['a']);
  });

  it('passes a write on with what the client has shown, never with more', async () => {
    const a = await start('a');
    // It knows a writer that the primary does not know.
    const known = freshToken('client-write');
    const b = await start('b', {
      follow: a.url,
      'token-file': await fileOf('others', [...Object.values(tokens), known]),
    });
    b.accessToken = known.secret;
    const refused = await b.request('POST', '/set/k', { body: 'v' });
    expect([refused.status, refused.headers['www-authenticate']]).to.deep.equal([
      401,
      'Bearer realm="shiplog"',
    ]);
    expect(await a.get('k')).to.equal(undefined);
  });

  it('serves all commands, and says who may not', async () => {
    const a = await start('a');
    const b = await start('b', { follow: a.url });
    const place = (name: string): string => join(cluster.directory, name);
    await succeed(['set', 'k', 'v', '--url', b.url, '--ack', '1']);
    expect(await succeed(['get', 'k', '--url', b.url])).to.equal('v');
    expect(await succeed(['status', a.url])).to.include('primary');
    await succeed(['export', place('all.ndjson'), '--url', b.url]);
    await succeed(['import', place('all.ndjson'), '--url', b.url]);
    await succeed(['verify', a.url, b.url]);
    await succeed(['snapshot', 'save', b.url, place('backup')]);
    await succeed([
      'bench',
      a.url,
      '--requests',
      '200',
      '--connections',
      '2',
      '--keys',
      '50',
      '--replica',
      b.url,
      '--clean',
    ]);
    await succeed(['del', 'k', '--url', a.url]);
    await b.stop();
    await succeed(['forget', 'b', '--url', a.url]);

    const reader = await fileOf('reader', [tokens['client-read']]);
    expect((await run(['get', 'nothing', '--url', a.url], reader)).code).to.equal(3);
    const weak = await run(['set', 'k', 'v', '--url', a.url], reader);
    expect(weak).to.deep.equal({
      code: 77,
      stdout: '',
      stderr: 'shiplog: the access token is for client-read, expected one for client-write\n',
    });
    const none = await shiplog(['status', '--url', a.url].slice(0, 1), { variables: { SHIPLOG_URL: a.url } });
    expect(none.code).to.equal(77);
    expect(none.stderr).to.match(
      /^shiplog: the request bears no access token.*\n--token-file or SHIPLOG_TOKEN_FILE names/,
    );
    expect((await shiplog(['status', a.url])).code).to.equal(77);
    expect((await shiplog(['get', 'nothing', '--url', a.url, '--token-file', reader])).code).to.equal(3);
  });

  it('lets a monitor see how nodes are, and no key or value', async () => {
    const a = await start('a');
    const b = await start('b', { follow: a.url });
    await b.set('a-key', 'a-value');
    expect(await b.get('a-key')).to.equal('a-value');
    const monitor = await fileOf('monitor', [tokens['monitor']]);
    expect(await run(['status', a.url], monitor))
      .to.include({ code: 0 })
      .with.property('stdout')
      .that.includes('primary');
    for (const node of [a, b]) {
      node.accessToken = tokens['monitor'].secret;
      for (const [path, content] of [
        ['/status', '"role"'],
        ['/metrics', 'shiplog_table_sound'],
      ] as const) {
        const answer = await node.request('GET', path);
        expect(answer)
          .to.include({ status: 200 })
          .with.property('body')
          .that.includes(content)
          .and.does.not.match(/a-key|a-value/);
      }
      for (const path of ['/get/a-key', '/export', '/snapshot', '/wal?after=0']) {
        expect((await node.request('GET', path)).status, path).to.equal(403);
      }
    }
  });

  it('sets aside what a failover left behind, and writes it back', async () => {
    const a = await start('a');
    const b = await start('b', { follow: a.url });
    await a.set('k', 'old');
    await b.caughtUpWith(a);
    await b.kill();
    await a.set('k', 'only here');
    await a.kill();
    await b.restart();
    await succeed(['promote', b.url, '--yes', '--force', '--accept-loss', 'unknown']);
    await a.restart();
    await eventually(
      async () => (await a.status()).salvage.length === 1 && (await a.status()).state === 'following',
    );
    await succeed(['salvage', 'show', '--data-dir', a.dataDirectory, '--url', b.url]);
    await succeed(['salvage', 'apply', '--data-dir', a.dataDirectory, '--url', b.url, '--yes']);
    expect(await b.get('k')).to.equal('only here');
  });

  it('replaces its tokens while it runs', async () => {
    const files = [
      await fileOf('a-tokens', Object.values(tokens)),
      await fileOf('b-tokens', Object.values(tokens)),
    ];
    const a = await start('a', { 'token-file': files[0]! });
    const b = await start('b', { 'token-file': files[1]!, follow: a.url });
    const fresh = SCOPES.map(freshToken);
    const takenUp = async (
      node: NodeProcess,
      file: string,
      content: readonly AccessToken[],
    ): Promise<void> => {
      const count = (): number => node.stderr.split('the access tokens changed').length;
      const before = count();
      await writeFile(file, content.map((token) => `${formatToken(token)}\n`).join(''));
      await eventually(() => count() > before);
    };
    // First all nodes know the new ones, then one after another forgets the old ones.
    for (const [index, node] of [a, b].entries()) {
      await takenUp(node, files[index]!, [...Object.values(tokens), ...fresh]);
    }
    for (const [index, node] of [a, b].entries()) {
      await takenUp(node, files[index]!, fresh);
      expect((await node.request('GET', '/get/k')).status).to.equal(401);
      node.accessToken = fresh.find(({ scope }) => scope === 'client-write')!.secret;
      const answer = await a.request('POST', `/set/k${index}?ack=1&timeout=20s`, {
        body: 'v',
        headers: { authorization: `Bearer ${fresh.find(({ scope }) => scope === 'client-write')!.secret}` },
      });
      expect(answer.status, answer.body).to.equal(200);
    }
    await b.caughtUpWith(a);
    expect(await b.get('k1')).to.equal('v');
  });

  it('begins with tokens one node after another, the primary last', async () => {
    const a = await cluster.start('a');
    const b = await cluster.start('b', { follow: a.url });
    await b.caughtUpWith(a);
    const isConfirmed = async (): Promise<boolean> =>
      (await a.request('POST', '/set/k?ack=1&timeout=10s', { body: 'v' })).status === 200;
    for (const node of [b, a]) {
      await node.stop();
      await node.restart({ 'token-file': tokenFile });
      node.accessToken = tokens['client-write'].secret;
      await eventually(isConfirmed);
    }
    expect((await b.request('GET', '/get/k', { headers: { authorization: '' } })).status).to.equal(401);
  });

  it('does not start where its file is missing or empty', async () => {
    for (const make of [() => writeFile(tokenFile, ''), () => rm(tokenFile)]) {
      await make();
      const node = await cluster.spawn('a', { 'token-file': tokenFile });
      expect(await node.exited).to.equal(78);
      expect(node.stderr).to.include(tokenFile);
    }
  });
});
