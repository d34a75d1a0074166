import { expect } from 'chai';
import { BearerTransport } from '../../../lib/env/network/bearer-transport.ts';
import type { Transport, TransportRequest } from '../../../lib/env/network/transport.ts';

describe('BearerTransport', () => {
  /** What each peer was shown. */
  let shown: string[];
  let known: Record<string, string>;
  let tokens: readonly string[];
  let transport: BearerTransport;

  beforeEach(() => {
    shown = [];
    known = { a: 'old', b: 'new' };
    tokens = ['old', 'new'];
    const peers: Transport = {
      request: async (baseUrl, { headers }) => {
        shown.push(`${baseUrl} ${headers['authorization'] ?? 'nothing'}`);
        return {
          status: headers['authorization'] === `Bearer ${known[baseUrl]}` ? 200 : 401,
          headers: {},
          body: once(),
        };
      },
      close: async () => {},
    };
    transport = new BearerTransport(peers, () => tokens);
  });

  async function ask(baseUrl: string, body?: TransportRequest['body']): Promise<number> {
    return (
      await transport.request(baseUrl, {
        method: 'POST',
        target: '/',
        headers: {},
        ...(body !== undefined && { body }),
      })
    ).status;
  }

  it('shows each peer the token that it knows, and finds out once', async () => {
    for (const peer of ['a', 'b', 'b', 'a']) expect(await ask(peer, Buffer.from('x'))).to.equal(200);
    expect(shown).to.deep.equal([
      'a Bearer old',
      'b Bearer old',
      'b Bearer new',
      'b Bearer new',
      'a Bearer old',
    ]);
  });

  it('sends the next token if a peer no longer accepts the last', async () => {
    expect(await ask('a')).to.equal(200);
    known['a'] = 'new';
    expect(await ask('a')).to.equal(200);
    tokens = ['new'];
    expect(await ask('a')).to.equal(200);
  });

  it('does not resend a streamed body, and uses another token for the next request', async () => {
    expect(await ask('b', once())).to.equal(401);
    expect(await ask('b', once())).to.equal(200);
  });

  it('ends with the refusal where a peer knows none of them', async () => {
    known['a'] = 'another';
    expect(await ask('a')).to.equal(401);
    expect(shown).to.have.lengthOf(2);
  });

  it('sends no Authorization header without tokens', async () => {
    tokens = [];
    expect(await ask('a')).to.equal(401);
    expect(shown).to.deep.equal(['a nothing']);
  });
});

async function* once(): AsyncGenerator<Uint8Array> {
  yield Buffer.from('x');
}
