import { expect } from 'chai';

import { TestServer, type TestServerOptions, problemOf } from '../test-server.ts';

const PAGE = 'https://shop.example';
const FROM_PAGE = { origin: PAGE, 'sec-fetch-site': 'cross-site' };
const READER = 'r'.repeat(43);
const ALLOW_ORIGIN = 'access-control-allow-origin';

const READS = [
  'GET /get/a',
  'HEAD /get/a',
  'POST /mget',
  'GET /keys',
  'GET /watch?key=a&wait=1ms',
  'HEAD /healthz',
  'HEAD /readyz',
  'HEAD /primary',
];
const WRITES = [
  'POST /set/a',
  'PUT /set/a',
  'DELETE /del/a',
  'POST /touch/a?ttl=1s',
  'POST /incr/a',
  'POST /batch',
  'DELETE /keys?all=yes',
  'POST /import',
  'POST /undo',
  'POST /promote',
  'POST /borrow',
];
const OTHER_READS = [
  'GET /snapshot',
  'GET /export',
  'GET /wal?after=0',
  'GET /status',
  'GET /metrics',
  'GET /traffic',
  'GET /history/a',
  'GET /',
];

for (const isFast of [true, false]) {
  describe(`a page of another origin, ${isFast ? 'with' : 'without'} the fast path`, () => {
    let server: TestServer;
    afterEach(() => server.stop());

    async function start(options: TestServerOptions = {}): Promise<void> {
      server = await TestServer.start({ isFast, app: { allowedOrigins: [PAGE] }, ...options });
      if (options.limits === undefined) await server.post('/set/a', '1');
    }

    function send(call: string, headers: Record<string, string> = FROM_PAGE): Promise<Response> {
      const [method, path] = call.split(' ') as [string, string];
      return server.fetch(path, {
        method,
        headers,
        body: path === '/mget' && method === 'POST' ? '{"keys":["a"]}' : null,
      });
    }

    function preflight(call: string, origin = PAGE): Promise<Response> {
      const [method, path] = call.split(' ') as [string, string];
      return send(`OPTIONS ${path}`, { ...FROM_PAGE, origin, 'access-control-request-method': method });
    }

    async function expectHidden(sending: Promise<Response>, call: string): Promise<void> {
      const response = await sending;
      await response.body?.cancel();
      expect(response.headers.get(ALLOW_ORIGIN), call).to.equal(null);
    }

    function expectShown({ headers, status }: Response, expectedStatus: number, call: string): void {
      expect([status, headers.get(ALLOW_ORIGIN)], call).to.deep.equal([expectedStatus, PAGE]);
      expect(headers.get('vary'), call).to.include('Origin');
      expect(headers.get('access-control-allow-credentials'), call).to.equal(null);
    }

    it('sees nothing by default', async () => {
      await start({ app: {} });
      for (const call of READS) {
        await expectHidden(send(call), call);
        await expectHidden(preflight(call), call);
      }
    });

    it('reads and watches if its origin is listed', async () => {
      await start();
      for (const call of READS) expectShown(await send(call), 200, call);
      const { headers } = await send('GET /get/a');
      expect(headers.get('vary')).to.equal('Accept, Origin');
      expect(headers.get('access-control-expose-headers')).to.include('ETag').and.include('Shiplog-Position');
      const revalidation = { ...FROM_PAGE, 'if-none-match': headers.get('etag')! };
      expectShown(await send('GET /get/a', revalidation), 304, 'a revalidation');
    });

    it('sees nothing if its origin only resembles a listed one', async () => {
      await start();
      for (const origin of [
        'http://shop.example',
        `${PAGE}:8443`,
        `${PAGE}.test`,
        'https://a.shop.example',
        'null',
      ]) {
        await expectHidden(send('GET /get/a', { origin }), origin);
        await expectHidden(preflight('GET /get/a', origin), origin);
        await problemOf(await send('POST /mget', { origin }), 403, 'foreign-origin');
      }
    });

    it('may not write', async () => {
      await start();
      for (const call of WRITES) {
        await expectHidden(preflight(call), call);
        await problemOf(await send(call), 403, 'foreign-origin');
      }
      expect(await (await server.fetch('/get/a')).text()).to.equal('1');
    });

    it('sees no snapshot, log or state of the node', async () => {
      await start();
      for (const call of OTHER_READS) {
        await expectHidden(preflight(call), call);
        await expectHidden(send(call), call);
      }
    });

    it('needs a token for a read, but not for its preflight', async () => {
      await start();
      server.useTokens([{ scope: 'client-read', secret: READER }]);
      for (const call of READS) {
        const response = await preflight(call);
        expectShown(response, 204, call);
        expect(response.headers.get('access-control-allow-headers')).to.include('Authorization');
      }
      for (const call of ['GET /get/a', 'POST /mget']) {
        expectShown(await send(call), 401, call);
        expectShown(await send(call, { ...FROM_PAGE, authorization: `Bearer ${READER}` }), 200, call);
      }
    });

    it('sees errors', async () => {
      await start();
      expectShown(await send('GET /get/missing'), 404, 'a missing key');
      expectShown(await send('GET /watch?nonsense=1'), 400, 'a wrong parameter');
    });

    it('sees that the node is overloaded', async () => {
      await start({ limits: { waitingRequestsMax: 0 } });
      expectShown(await send('GET /get/a'), 503, 'a listed origin');
      await expectHidden(send('GET /get/a', { origin: 'https://other.example' }), 'another origin');
    });

    it("still has to use one of the node's names", async () => {
      await start();
      const head = `HTTP/1.1\r\nHost: other.example\r\nOrigin: ${PAGE}\r\n`;
      for (const request of [`GET /get/a ${head}\r\n`, `POST /mget ${head}Content-Length: 2\r\n\r\n{}`]) {
        expect((await server.raw(request))?.body).to.include('foreign-host');
      }
    });

    it('changes nothing for a request without an Origin, whose response no cache may reuse unasked', async () => {
      await start();
      for (const call of READS) {
        await send(call);
        const { headers } = await send(call, {});
        expect(headers.get(ALLOW_ORIGIN), call).to.equal(null);
        expect(headers.get('cache-control'), call).to.match(/no-cache|no-store/);
      }
    });
  });
}
