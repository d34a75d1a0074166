import { expect } from 'chai';
import { TestServer, problemOf } from '../test-server.ts';

describe('an idempotency key', () => {
  let server: TestServer;

  beforeEach(async () => {
    server = await TestServer.start();
  });

  afterEach(async () => {
    await server.expectAlive();
    await server.stop();
  });

  async function send(
    method: string,
    path: string,
    key: string,
    { body, ...headers }: Readonly<Record<string, string>> = {},
  ): Promise<string> {
    const response = await fetch(`${server.url}${path}`, {
      method,
      headers: { 'idempotency-key': key, ...headers },
      ...(body !== undefined && { body }),
    });
    const text = await response.text();
    return (
      `${response.status}${response.headers.get('shiplog-replayed') === 'true' ? ' again' : ''} ` +
      (response.status < 400 ? text : (JSON.parse(text) as { code: string }).code)
    );
  }

  it('brings the first answer again, with what was reached by then', async () => {
    await server.stop();
    server = await TestServer.start({ node: { replicaCount: 1 } });
    expect(await send('POST', '/incr/n', 'a')).to.equal('200 1');
    expect(await send('POST', '/incr/n?ack=1&timeout=5s', 'a', { accept: 'application/json' })).to.equal(
      '200 again "1"',
    );
    expect(await send('DELETE', '/del/none', 'b')).to.equal('404 not-found');
    expect(await send('DELETE', '/del/none', 'b')).to.equal('404 again not-found');
    expect(await send('PUT', '/set/n', 'c', { 'if-none-match': '*', body: 'v' })).to.equal(
      '412 precondition-failed',
    );
    expect(await send('PUT', '/set/n', 'c', { 'if-none-match': '*', body: 'v' })).to.equal(
      '412 again precondition-failed',
    );
    const body = '{"operations":[{"incr":"n"}]}';
    expect(await send('POST', '/batch', 'd', { body })).to.match(/^200 .*"value":"2"/);
    expect(await send('POST', '/batch', 'd', { body })).to.match(/^200 again .*"value":"2"/);
    expect(server.memory.get('n')).to.equal('2');
  });

  for (const isFast of [true, false]) {
    it(`may come as X-Idempotency-Key, ${isFast ? 'on the fast path' : 'behind Koa'}`, async () => {
      await server.stop();
      server = await TestServer.start({ isFast });
      const incr = (key: string): Promise<Response> =>
        server.post('/incr/n', '', { 'x-idempotency-key': key });
      const counts = [];
      for (const key of ['a', 'b', 'a']) counts.push(await (await incr(key)).text());
      expect(counts).to.deep.equal(['1', '2', '1']);
      expect(await send('POST', '/incr/n', 'b', { 'x-idempotency-key': 'c' })).to.equal('200 again 2');

      server.stubs.route({ kind: 'forward', primaryUrl: 'http://primary.example' });
      server.stubs.forwardAnswer(async () => ({ status: 200, headers: {}, body: Buffer.from('3') }));
      expect((await incr('d')).headers.get('shiplog-warning')).to.equal(null);
      expect(server.stubs.forwarded[0]!.write.headers['idempotency-key']).to.equal('d');
      server.stubs.route({ kind: 'local' });
    });
  }

  it('is of one method, key, value, condition and amount', async () => {
    await server.stop();
    server = await TestServer.start({ node: { replicaCount: 1 } });
    expect(await send('POST', '/set/a%2Fb', 'a', { body: 'v' })).to.equal('200 OK');
    expect(
      await send('POST', '/set/a/b?ack=1', 'a', { body: '"v"', 'content-type': 'application/json' }),
      'the same, in other words',
    ).to.equal('200 again OK');
    const others = [
      send('PUT', '/set/a/b', 'a', { body: 'v' }),
      send('POST', '/set/b', 'a', { body: 'v' }),
      send('POST', '/set/a/b', 'a', { body: 'w' }),
      send('POST', '/set/a/b', 'a', { body: 'v', 'if-match': '*' }),
      send('POST', '/incr/a/b', 'a'),
    ];
    expect(new Set(await Promise.all(others))).to.deep.equal(new Set(['422 idempotency-key-reused']));
    expect(await send('POST', '/incr/n?by=2', 'i')).to.equal('200 2');
    expect(await send('POST', '/incr/n?by=3', 'i')).to.equal('422 idempotency-key-reused');
    expect(await send('POST', '/incr/n?min=1.c04d-41&by=2', 'i')).to.equal('200 again 2');
  });

  it('has 1 to 255 visible ASCII characters', async () => {
    for (const key of ['', 'a b', 'é', 'k'.repeat(256), `"${'k'.repeat(256)}"`, '"a b', '"a\\ b"']) {
      for (const [path, body] of [
        ['/set/k', 'v'],
        ['/incr/k', ''],
        ['/batch', '{"operations":[{"del":"k"}]}'],
      ] as const) {
        const problem = await problemOf(
          await server.post(path, body, { 'idempotency-key': key }),
          400,
          'bad-request',
        );
        expect(problem['detail'], path).to.match(/^Idempotency-Key/);
      }
    }
    expect(await send('POST', '/set/k', 'k'.repeat(255), { body: 'v' })).to.equal('200 OK');
  });

  it('goes on to the primary', async () => {
    server.stubs.route({ kind: 'forward', primaryUrl: 'http://primary' });
    server.stubs.forwardAnswer(() =>
      Promise.resolve({
        status: 200,
        headers: {
          'shiplog-position': '1.c04d-9',
          etag: '"1.c04d-9"',
          'shiplog-ack': 'local',
          'shiplog-replayed': 'true',
          'content-type': 'text/plain',
        },
        body: Buffer.from('OK'),
      }),
    );
    expect(await send('POST', '/set/k', 'a', { body: 'v' })).to.equal('200 again OK');
    expect(server.stubs.forwarded[0]!.write.headers['idempotency-key']).to.equal('a');
    server.stubs.route({ kind: 'local' });
  });
});
