import { expect } from 'chai';
import { type Client, connect } from '../../../lib/client/index.ts';
import { problem } from '../fake-fetch.ts';

const FACTS = { timeMs: 1e9, failover: null };

/** Returns a client whose requests get the response for their path, and otherwise a proxy's refusal. */
function clientOf(responses: Readonly<Record<string, () => Response>>, paths: string[] = []): Client {
  return connect('http://proxy', {
    fresh: true,
    timeout: '500ms',
    fetch: async (url) => {
      const { pathname } = new URL(url);
      paths.push(pathname);
      return responses[pathname]?.() ?? new Response('<h1>Not Found</h1>', { status: 404 });
    },
  });
}

describe("the cluster's facts in a client", () => {
  it('include the time behind a proxy that passes only data', async () => {
    const client = clientOf({ '/mget': () => Response.json(FACTS) });
    expect(await client.now()).to.be.within(1e9, 1e9 + 60_000);
  });

  it('allow the formats that the node names', async () => {
    const client = clientOf({ '/mget': () => Response.json({ ...FACTS, allowedFormats: ['pages'] }) });
    const asked = [client.allowsFormat('pages'), client.allowsFormat('other')];
    expect(await Promise.all(asked)).to.deep.equal([true, false]);
  });

  it('let a fresh read accept a lone primary behind such a proxy', async () => {
    const headers = { etag: '"1.abcd-1"', 'shiplog-step': 'alone' };
    const client = clientOf({
      '/mget': () => Response.json(FACTS),
      '/get/key': () => new Response('value', { headers }),
    });
    expect(await client.get('key')).to.equal('value');
  });

  for (const [reason, refusal] of Object.entries({
    'the token may only monitor': () => problem(403, 'scope-required'),
    'a proxy passes only GET': () => new Response('Method Not Allowed', { status: 405 }),
  })) {
    it(`come from the status if ${reason}`, async () => {
      const client = clientOf({ '/mget': refusal, '/status': () => Response.json(FACTS) });
      expect(await client.now()).to.be.within(1e9, 1e9 + 60_000);
    });
  }

  it('are not asked for again with a token that the node does not know', async () => {
    const paths: string[] = [];
    const client = clientOf({ '/mget': () => problem(401, 'token-required') }, paths);
    expect(await client.now().catch((error: unknown) => error)).to.include({ code: 'token-required' });
    expect(paths).to.deep.equal(['/mget']);
  });
});
