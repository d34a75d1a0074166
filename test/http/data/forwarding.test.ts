import { expect } from 'chai';

import { ShiplogError } from '../../../lib/base/errors.ts';
import { TestServer, problemOf } from '../test-server.ts';

const PRIMARY = 'http://primary.example:4455';

describe('writes on a replica', () => {
  let server: TestServer;

  beforeEach(async () => {
    server = await TestServer.start();
    server.stubs.route({ kind: 'forward', primaryUrl: PRIMARY });
    server.stubs.forwardAnswer(() =>
      Promise.resolve({
        status: 200,
        headers: {
          'content-type': 'text/plain; charset=utf-8',
          etag: '"1.c04d-99"',
          'shiplog-position': '1.c04d-99',
          'shiplog-forwarded': 'x',
          connection: 'keep-alive, X-Hop',
          'keep-alive': 'timeout=5',
          'x-hop': '1',
          'transfer-encoding': 'chunked',
          'content-length': '77',
        },
        body: Buffer.from('OK'),
      }),
    );
  });

  afterEach(async () => {
    await server.stop();
  });

  it('go to the primary with target, body, and what concerns it of the headers', async () => {
    await server.post('/set/a%2Fb', 'value=x%20y', {
      'content-type': 'application/x-www-form-urlencoded',
      authorization: 'Bearer t',
      'if-match': '"1.c04d-7"',
      accept: 'text/plain',
      cookie: 'c=1',
      'x-other': '1',
    });
    const { primaryUrl, write } = server.stubs.forwarded[0]!;
    expect(primaryUrl).to.equal(PRIMARY);
    expect(write.method).to.equal('POST');
    expect(write.target).to.equal('/set/a%2Fb');
    expect(Buffer.from(write.body as Uint8Array).toString()).to.equal('value=x%20y');
    const { 'user-agent': agent, ...headers } = write.headers;
    expect(agent).to.be.a('string');
    expect(headers).to.deep.equal({
      accept: 'text/plain',
      authorization: 'Bearer t',
      'content-type': 'application/x-www-form-urlencoded',
      'if-match': '"1.c04d-7"',
    });
  });

  it("come back with the primary's answer and position, without what belongs to one connection", async () => {
    const response = await server.post('/set/k', 'v');
    expect(response.status).to.equal(200);
    expect(await response.text()).to.equal('OK');
    expect(response.headers.get('etag')).to.equal('"1.c04d-99"');
    expect(response.headers.get('shiplog-position')).to.equal('1.c04d-99');
    expect(response.headers.get('content-length')).to.equal('2');
    for (const name of ['shiplog-forwarded', 'x-hop', 'transfer-encoding']) {
      expect(response.headers.get(name), name).to.equal(null);
    }
  });

  it('are answered in full if the primary has sent only the position of a put', async () => {
    const inFull = await server.post('/set/k?ack=local', 'v');
    server.node.routing.forward = (_url, _write, listener) =>
      listener.onPut({ epochNumber: 1, epochTag: 'c04d', lsn: 99 });
    for (const query of ['', '?min=1.c04d-1']) {
      const response = await server.post(`/set/k${query}`, 'v');
      expect(response.status).to.equal(200);
      expect(Object.fromEntries(response.headers)).to.deep.include({
        etag: '"1.c04d-99"',
        'shiplog-position': '1.c04d-99',
        'shiplog-ack': 'local',
        'content-type': inFull.headers.get('content-type')!,
      });
      expect(await response.text()).to.equal(await inFull.clone().text());
    }
  });

  it('are executed locally if this node has become the primary', async () => {
    server.node.routing.forward = (_url, _write, listener) => {
      server.stubs.route({ kind: 'local' });
      listener.onAnswer('local');
    };
    expect((await server.post('/set/k', 'v')).status).to.equal(200);
    expect(server.memory.get('k')).to.equal('v');
  });

  it('come back as the primary worded them, where it names an ack that this node does not know', async () => {
    server.stubs.forwardAnswer(() =>
      Promise.resolve({
        status: 200,
        headers: { 'shiplog-position': '1.c04d-99', etag: '"1.c04d-99"', 'shiplog-ack': 'many' },
        body: Buffer.from('OK'),
      }),
    );
    expect((await server.post('/set/k', 'v')).headers.get('shiplog-ack')).to.equal('many');
  });

  it("come back with the primary's refusal too", async () => {
    server.stubs.forwardAnswer(() =>
      Promise.resolve({
        status: 412,
        headers: { 'content-type': 'application/problem+json' },
        body: Buffer.from('{"code":"precondition-failed"}\n'),
      }),
    );
    const response = await server.fetch('/del/k', { method: 'DELETE' });
    expect(response.status).to.equal(412);
    expect(response.headers.get('shiplog-position')).to.equal('1.c04d-41');
    expect(await response.text()).to.equal('{"code":"precondition-failed"}\n');
    expect(server.stubs.forwarded[0]!.write.body).to.equal(undefined);
    expect(server.stubs.forwarded[0]!.write.headers).not.to.have.property('content-length');
  });

  it('are sent as a path even where the client sent a whole URL', async () => {
    const client = await server.open();
    await client.send(
      'POST http://localhost:4466/set/k%20x HTTP/1.1\r\nHost: localhost\r\nContent-Length: 1\r\n\r\nx',
    );
    expect((await client.answer())!.status).to.equal(200);
    expect(server.stubs.forwarded[0]!.write.target).to.equal('/set/k%20x');
    client.close();
  });

  it('are judged before they are sent', async () => {
    await problemOf(await server.post('/set/%zz', 'v'), 400, 'bad-key');
    await problemOf(
      await server.post('/set/k', '{}', { 'content-type': 'application/json' }),
      400,
      'bad-json',
    );
    await problemOf(
      await server.post('/set/k', 'v', { origin: 'http://evil.example' }),
      403,
      'foreign-origin',
    );
    expect(server.stubs.forwarded).to.deep.equal([]);
  });

  it('are answered 503 or 504 by what became of them', async () => {
    server.stubs.forwardAnswer(() =>
      Promise.reject(new ShiplogError('no-primary', 'the primary does not answer')),
    );
    const response = await server.post('/set/k', 'v');
    expect(response.headers.get('retry-after')).to.equal('1');
    await problemOf(response, 503, 'no-primary');
    server.stubs.forwardAnswer(() =>
      Promise.reject(new ShiplogError('outcome-unknown', 'the connection broke after the request was sent')),
    );
    await problemOf(await server.post('/set/k', 'v'), 504, 'outcome-unknown');
  });

  it('are never forwarded a second time', async () => {
    for (const kind of ['forward', 'redirect'] as const) {
      server.stubs.route({ kind, primaryUrl: PRIMARY });
      await problemOf(
        await server.post('/set/k', 'v', { 'shiplog-forwarded': 'a'.repeat(32) }),
        503,
        'not-primary',
      );
      await problemOf(
        await server.fetch('/del/k', { method: 'DELETE', headers: { 'shiplog-forwarded': 'a' } }),
        503,
        'not-primary',
      );
    }
    expect(server.stubs.forwarded).to.deep.equal([]);
  });

  it('are taken from another node where this one is the primary', async () => {
    server.stubs.route({ kind: 'local' });
    expect((await server.post('/set/k', 'v', { 'shiplog-forwarded': 'a'.repeat(32) })).status).to.equal(200);
    expect(
      (
        await server.post('/set/k', 'v', {
          'shiplog-forwarded': 'a'.repeat(32),
          'shiplog-cluster': server.node.clusterId!,
        })
      ).status,
    ).to.equal(200);
  });

  it('are refused where they come from a node of another cluster', async () => {
    server.stubs.route({ kind: 'local' });
    await problemOf(
      await server.post('/set/k', 'v', {
        'shiplog-forwarded': 'a'.repeat(32),
        'shiplog-cluster': 'd'.repeat(32),
      }),
      421,
      'other-cluster',
    );
    expect(server.memory.get('k')).to.equal(undefined);
  });

  it('are redirected where that is configured', async () => {
    server.stubs.route({ kind: 'redirect', primaryUrl: `${PRIMARY}/` });
    for (const [path, method] of [
      ['/set/a%2Fb', 'POST'],
      ['/del/a%2Fb', 'DELETE'],
    ] as const) {
      const response = await server.fetch(path, { method, ...(method === 'POST' && { body: 'v' }) });
      expect(response.status).to.equal(307);
      expect(response.headers.get('location')).to.equal(`${PRIMARY}${path}`);
      expect(response.headers.get('shiplog-position')).to.equal('1.c04d-41');
      expect(await response.text()).to.equal(`writes go to ${PRIMARY}${path}\n`);
    }
  });

  it('are redirected to their own key, though it has dot segments', async () => {
    server.stubs.route({ kind: 'redirect', primaryUrl: PRIMARY });
    const answer = await server.raw('DELETE /del/tmp/../config HTTP/1.1\r\nHost: localhost\r\n\r\n');
    expect(decodeURIComponent(new URL(answer!.headers['location']!).pathname)).to.equal('/del/tmp/../config');
  });
});
