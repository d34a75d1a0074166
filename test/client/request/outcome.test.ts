import { expect } from 'chai';
import { OutcomeUnknown, connect } from '../../../lib/client/index.ts';
import { rejectionOf } from '../../env/rejection.ts';
import { type Fetch, inOrder, problem, success } from '../fake-fetch.ts';

const LOST = new TypeError('fetch failed');

function fromProxy(status: number): Response {
  return new Response('<html>a proxy</html>', { status });
}

function coded(code: string, message: string): Error {
  return Object.assign(new Error(message), { code });
}

function failureOfWrite(fetch: Fetch): Promise<Error> {
  return rejectionOf(connect('http://node', { fetch, timeout: '300ms' }).set('key', 'v'));
}

describe('the outcome of a failed write', () => {
  for (const [title, ...outcomes] of [
    ['a broken connection', LOST],
    ["a proxy's 502", fromProxy(502)],
    ["a node's 504", problem(504, 'ack-timeout')],
    ['an unreadable success', new Response('<html>')],
    ['a lost response and a 401', LOST, problem(401, 'token-required')],
    ['a lost response and a 403', LOST, problem(403, 'scope-required')],
    ['a lost response and a full disk', LOST, problem(507, 'disk-full')],
    ['a lost response and a 503', LOST, problem(503, 'no-primary')],
    ['a lost response and too few members', LOST, problem(400, 'too-few-members')],
  ] as const) {
    it(`is unknown after ${title}`, async () => {
      expect(await failureOfWrite(inOrder(...outcomes))).to.be.instanceOf(OutcomeUnknown);
    });
  }

  for (const [title, code, ...outcomes] of [
    ["a node's 503", 'no-primary', problem(503, 'no-primary')],
    ["a proxy's 503", 'peer-protocol', fromProxy(503)],
    [
      'a lost response and a failed condition',
      'precondition-failed',
      LOST,
      problem(412, 'precondition-failed'),
    ],
    ["a lost response and the same proxy's 413", 'peer-protocol', LOST, fromProxy(413)],
    ['https for a plain node on Bun', 'bad-config', coded('EPROTO', 'EPROTO: The TLS handshake failed.')],
    ['a refused connection on Bun', 'timeout', coded('ConnectionRefused', 'Unable to connect.')],
    [
      'a refused connection on Deno',
      'timeout',
      new TypeError(
        'error sending request for url (http://node/): client error (Connect): tcp connect error',
      ),
    ],
    ['a lack of file descriptors', 'timeout', new TypeError('fetch failed', { cause: coded('EMFILE', '') })],
  ] as const) {
    it(`is a refusal after ${title}`, async () => {
      expect(await failureOfWrite(inOrder(...outcomes))).to.include({ code });
    });
  }

  it('is unknown even if the key in the failed URL reads like a refused connection', async () => {
    const lost = new TypeError('error sending request for url (http://node/set/ECONNREFUSED)');
    expect(await failureOfWrite(inOrder(lost))).to.be.instanceOf(OutcomeUnknown);
  });

  it("is unknown, and the calls are not sent again, after a lost response and another URL's 413", async () => {
    const keys = new Set<string | null>();
    const fetch: Fetch = async (url, { method, headers }) => {
      if (method === 'HEAD') return fromProxy(503);
      keys.add(new Headers(headers).get('idempotency-key'));
      if (url.startsWith('http://direct')) throw LOST;
      return fromProxy(413);
    };
    const db = connect(['http://direct', 'http://proxy'], { fetch });
    for (const error of await Promise.all([rejectionOf(db.incr('a')), rejectionOf(db.incr('b'))])) {
      expect(error).to.be.instanceOf(OutcomeUnknown);
    }
    expect(keys.size).to.equal(1);
  });

  for (const status of [301, 400, 401, 403, 404, 405, 413]) {
    it(`is a refusal after a single attempt if something that is no node responds with ${status}`, async () => {
      const fetch = inOrder(fromProxy(status));
      expect(await failureOfWrite(fetch)).to.deep.include({ code: 'peer-protocol', extra: { status } });
      expect(fetch.count).to.equal(1);
    });
  }

  const UNKNOWN_HOST = new TypeError('fetch failed', { cause: coded('ENOTFOUND', 'getaddrinfo ENOTFOUND') });

  it('is a refusal after a single attempt for an unknown host', async () => {
    const fetch = inOrder(UNKNOWN_HOST);
    expect(await failureOfWrite(fetch)).to.include({ code: 'bad-config' });
    expect(fetch.count).to.equal(1);
  });

  it('is a success if a URL that has worked is unknown or not found for a moment', async () => {
    const fetch = inOrder(success(), UNKNOWN_HOST, fromProxy(404), success());
    const db = connect('http://node', { fetch });
    await db.set('key', 'v');
    await db.set('key', 'v');
    expect(fetch.count).to.equal(4);
  });

  it('is a success if a proxy refuses the shared request as too large, but takes its parts', async () => {
    const fetch: Fetch = async (url) => (url.endsWith('/batch') ? fromProxy(413) : success());
    const db = connect('http://node', { fetch });
    const written = await Promise.all(['a', 'b', 'c'].map((key) => db.set(key, 'v')));
    expect(written.map(({ position }) => position)).to.deep.equal(['1.aaaa-1', '1.aaaa-1', '1.aaaa-1']);
  });
});
