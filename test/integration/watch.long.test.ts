import { once } from 'node:events';
import { expect } from 'chai';
import { shiplog, spawnShiplog } from '../cli/shiplog-process.ts';
import { type NodeProcess, TestCluster, eventually } from '../support/cluster.ts';
import { readToBreak } from '../support/read-to-break.ts';

describe('GET /watch', () => {
  let cluster: TestCluster;
  let primary: NodeProcess;
  let replica: NodeProcess;
  let start: string;
  before(async () => {
    cluster = await TestCluster.create();
    [primary, replica] = await cluster.startPair();
  });
  beforeEach(async () => void (start = (await primary.status()).positions.visible));
  after(() => cluster.dispose());

  const write = async (method: string, path: string, body = ''): Promise<string> =>
    String((await primary.request(method, path, { body })).headers['shiplog-position']);
  const linesIn = (body: string): readonly Record<string, unknown>[] =>
    body
      .trimEnd()
      .split('\n')
      .map((line) => JSON.parse(line) as Record<string, unknown>);
  const poll = async (query: string): Promise<ReturnType<typeof linesIn>> =>
    linesIn((await replica.request('GET', `/watch?${query}`)).body);

  it('sends changes as they happen, and ends with the batch that reaches the limit', async () => {
    const response = await fetch(`${replica.url}/watch?prefix=order/&key=total&limit=2`);
    const first = await write('POST', '/set/order/7', 'paid');
    const second = await write(
      'POST',
      '/batch',
      '{"operations":[{"incr":"total"},{"del":"order/7"},{"set":"other","value":""}]}',
    );
    await write('POST', '/set/order/8', 'late');
    expect(linesIn(await response.text())).to.deep.equal([
      { position: start },
      { key: 'order/7', value: 'paid', position: first },
      { key: 'total', value: '1' },
      { key: 'order/7', deleted: 'request', position: second },
    ]);
  });

  it('goes on from the position of a 412 that waited for a replica, and misses no later change', async () => {
    await write('POST', '/set/lock', 'ann');
    replica.signal('SIGSTOP');
    const held = await write('POST', '/set/lock?ack=local', 'bob');
    const refusing = primary.request('POST', '/set/lock?ack=1', {
      body: 'eve',
      headers: { 'if-none-match': '*' },
    });
    const refusingBatch = primary.request('POST', '/batch?ack=1', {
      body: '{"operations":[{"set":"lock","value":"eve","ifAbsent":true}]}',
    });
    // Both are decided once a write that was sent after them has been answered.
    await write('POST', '/set/other?ack=local', 'x');
    const released = await write('DELETE', '/del/lock?ack=local');
    replica.signal('SIGCONT');
    for (const { status, headers } of [await refusing, await refusingBatch]) {
      expect(status).to.equal(412);
      expect(headers['shiplog-position'], `held at ${held}`).not.to.equal(released);
      expect((await poll(`key=lock&limit=1&after=${String(headers['shiplog-position'])}`)).at(-1)).to.include(
        { deleted: 'request' },
      );
    }
  });

  it('holds first rows back while a replica in step lacks them', async () => {
    const lsn = await primary.visibleLsn();
    replica.signal('SIGSTOP');
    await using _ = {
      [Symbol.asyncDispose]: async () => {
        replica.signal('SIGCONT');
        await replica.caughtUpWith(primary);
      },
    };
    const writing = primary.set('held', 'back');
    await eventually(async () => (await primary.visibleLsn()) > lsn);
    expect((await primary.request('GET', '/watch?key=held&initial=true&limit=1')).body).to.contain('back');
    expect((await primary.status()).followers.filter(({ inStep }) => inStep)).to.deep.equal([]);
    await writing;
  });

  it('tells of a touch, and that a key has expired', async () => {
    await write('POST', '/set/session', 'ann');
    await write('POST', '/touch/session?ttl=10ms');
    const [, , touched, expired] = await poll(`key=session&after=${start}&limit=3`);
    expect(touched).to.include({ value: 'ann' }).and.have.property('expires');
    expect(expired).to.include({ key: 'session', deleted: 'expired' });
  });

  it('begins with the rows, leaves out values, and ends when nothing comes', async () => {
    await write('POST', '/set/row/a', '1');
    const position = await write('POST', '/set/row/b', '2');
    expect(await poll('prefix=row/&initial=true&values=false&wait=50ms')).to.deep.equal([
      { key: 'row/a' },
      { key: 'row/b' },
      { position },
      { position },
    ]);
  });

  it('speaks server-sent events, and goes on after Last-Event-ID', async () => {
    const position = await write('POST', '/set/event', 'two\nlines');
    const { headers, body } = await replica.request('GET', '/watch?initial=true&limit=1', {
      headers: { accept: 'text/event-stream', 'last-event-id': start },
    });
    expect(headers['content-type']).to.equal('text/event-stream');
    expect(body).to.equal(
      `id: ${start}\ndata: {"position":"${start}"}\n\nid: ${position}\ndata: ` +
        `{"key":"event","value":"two\\nlines","position":"${position}"}\n\n`,
    );
  });

  it('refuses what it does not understand, and a position of another history', async () => {
    const queries = {
      'after=7': 'bad-request',
      'limit=0': 'bad-request',
      [`initial=true&after=${start}`]: 'bad-request',
      'key=': 'bad-key',
      'from=a': 'unknown-parameter',
      'after=0.abcd-1': 'position-lost',
    };
    for (const [query, code] of Object.entries(queries)) {
      expect((await poll(query))[0], query).to.include({ code });
    }
  });

  it('lets a client that read nothing for a while catch up from the files', async () => {
    const response = await fetch(`${primary.url}/watch?prefix=large/&limit=24`);
    for (let index = 0; index < 24; index += 1) await primary.set(`large/${index}`, 'v'.repeat(1_000_000));
    expect(
      linesIn(await response.text())
        .slice(1)
        .map(({ key }) => key),
    ).to.deep.equal(Array.from({ length: 24 }, (_, index) => `large/${index}`));
  });

  it('is what shiplog watch prints, until Ctrl-C', async () => {
    const child = spawnShiplog(['watch', 'cli/', '--after', start, '--url', replica.url]);
    await write('POST', '/set/cli/a', 'one\u001b');
    expect(String(await once(child.stdout, 'data'))).to.match(/^set {5}cli\/a {2}one[^\u001b]+\n$/);
    child.kill('SIGINT');
    expect(await once(child, 'close')).to.deep.equal([0, null]);
  });

  it('is what shiplog watch --exec runs a command for, until that fails', async () => {
    await write('POST', '/set/exec/$(id)', '`id`');
    await write('DELETE', '/del/exec/$(id)');
    const { code, stdout, stderr } = await shiplog([
      'watch',
      'exec/',
      '--after',
      start,
      '--url',
      replica.url,
      '--exec',
      'echo "$CHANGE $KEY $(cat)"; test $CHANGE = set',
    ]);
    expect([code, stdout]).to.deep.equal([1, 'set exec/$(id) `id`\ndeleted exec/$(id) \n']);
    expect(stderr).to.contain('exit code 1');
  });

  it('leaves out the keys that only begin like the one of shiplog watch --key', async () => {
    await write('POST', '/set/nginx-staging', 'neighbour');
    await write('POST', '/set/nginx', 'own');
    const flags = ['--after', start, '--url', replica.url, '--exec', 'cat; false'];
    expect(await shiplog(['watch', '--key', 'nginx', '--key', 'other', ...flags])).to.include({
      stdout: 'own',
    });
  });

  it('says in its last line that the node stops', async () => {
    const response = await fetch(`${replica.url}/watch`);
    const reading = readToBreak(response);
    expect(await replica.stop()).to.equal(0);
    expect(linesIn(await reading).at(-1)).to.include({ status: 503 });
  });
});
