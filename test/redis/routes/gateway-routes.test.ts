import { expect } from 'chai';

import type { AccessToken } from '../../../lib/protocol/access-token.ts';
import type { GatewaysDocument } from '../../../lib/redis/protocol/gateway-document.ts';
import { FakeClock } from '../../support/fake-clock.ts';
import { TestServer, problemOf } from '../../http/test-server.ts';

const PREFIXES = { ops: undefined, shop: ['shop/'], cache: ['shop/0/'], bank: ['bank/'] };
type Owner = keyof typeof PREFIXES;

const secretOf = (name: string): string => name.padEnd(43, 'x');
const TOKENS: readonly AccessToken[] = Object.entries(PREFIXES).map(([name, prefixes]) => ({
  scope: 'client-read',
  name,
  secret: secretOf(name),
  ...(prefixes && { prefixes }),
}));

describe('the reports of gateways', () => {
  let clock: FakeClock;
  let server: TestServer;
  beforeEach(async () => {
    clock = FakeClock.withRealTurns();
    server = await TestServer.start({ clock, tokens: TOKENS });
  });
  afterEach(() => clock.stepUntil(server.stop()));

  const headersOf = (owner: Owner): Record<string, string> => ({
    authorization: `Bearer ${secretOf(owner)}`,
  });
  function report(owner: Owner, number: number, prefix: string, more: object = {}): Promise<Response> {
    const counts = { connections: 1, windowMs: 1, commands: 1, keyspace: { hits: 1, misses: 0 } };
    const id = String(number).padStart(32, '0');
    const body = { id, name: `${owner}-${number}`, prefix, ...counts, nearCache: null, ...more };
    return server.post('/gateways', JSON.stringify(body), headersOf(owner));
  }
  async function shownTo(owner: Owner): Promise<readonly string[]> {
    const response = await server.fetch('/gateways', { headers: headersOf(owner) });
    return ((await response.json()) as GatewaysDocument).gateways.map(({ name }) => name).sort();
  }

  it('are shown only to a token that covers all keys which the gateway may use', async () => {
    await report('ops', 1, 'shop/');
    await report('cache', 1, 'shop/');
    await report('bank', 1, 'bank/');
    expect(await shownTo('ops')).to.deep.equal(['bank-1', 'cache-1', 'ops-1']);
    expect(await shownTo('shop')).to.deep.equal(['cache-1', 'ops-1']);
    expect(await shownTo('cache')).to.deep.equal(['cache-1']);
    expect(await shownTo('bank')).to.deep.equal(['bank-1']);
  });

  it('end when their gateway falls silent', async () => {
    await report('ops', 1, 'redis/');
    await report('ops', 2, 'redis/');
    clock.advanceSync(9_000);
    await report('ops', 2, 'redis/');
    clock.advanceSync(2_000);
    expect(await shownTo('ops')).to.deep.equal(['ops-2']);
  });

  it('have a bound for each token (slow)', async () => {
    await report('bank', 1, 'bank/');
    for (let number = 0; number < 260; number += 1) await report('shop', number, 'shop/');
    expect(await shownTo('shop')).to.have.length(256);
    expect(await shownTo('bank')).to.deep.equal(['bank-1']);
  });

  it('are refused if they are malformed or name a foreign prefix, but may have new fields', async () => {
    await problemOf(await report('shop', 1, 'bank/'), 403, 'prefix-required');
    await problemOf(await report('shop', 2, 'shop/', { commands: -1 }), 400, 'bad-request');
    await problemOf(await report('shop', 3, 'shop/\uD800'), 400, 'bad-request');
    await report('shop', 4, 'shop/', { later: [1] });
    expect(await shownTo('ops')).to.deep.equal(['shop-4']);
  });
});
