import { PassThrough } from 'node:stream';
import { expect } from 'chai';
import type { TokenTraffic, TrafficDocument } from '../../../lib/protocol/traffic-document.ts';
import { eventually } from '../../support/cluster.ts';
import { FakeClock } from '../../support/fake-clock.ts';
import { TestServer } from '../test-server.ts';

describe('the use of a token that gets a successor', () => {
  const TOKENS = ['old', 'new'].map((secret) => ({ scope: 'replication' as const, secret }));
  const headers = { authorization: 'Bearer old' };
  let clock: FakeClock;
  let server: TestServer;

  beforeEach(async () => {
    clock = new FakeClock();
    server = await TestServer.start({ clock, tokens: TOKENS.slice(0, 1) });
  });
  afterEach(() => server.stop());

  async function oldUse(): Promise<TokenTraffic> {
    const response = await server.fetch('/traffic', { headers: { authorization: 'Bearer new' } });
    return ((await response.json()) as TrafficDocument).tokens![0]!;
  }

  it('is remembered through the reload, apart from that of the successor', async () => {
    await (await server.fetch('/status', { headers })).text();
    server.useTokens(TOKENS);
    await clock.advance(2_000);
    expect(await oldUse()).to.deep.equal({
      token: 'replication',
      idleMs: 2_000,
      address: '127.0.0.1',
      logReaders: [],
    });
  });

  it('lasts as long as a stream that began before the reload', async () => {
    const body = new PassThrough();
    body.write('frame');
    server.node.peers.serveLog = () => Promise.resolve({ status: 200, headers: {}, body });
    const response = await server.fetch('/wal?after=0&name=embedded', { headers });
    server.useTokens(TOKENS);
    await clock.advance(11_000);
    expect(await oldUse()).to.deep.include({ idleMs: 1_000, logReaders: ['embedded'] });
    body.end();
    await response.text();
    await eventually(async () => (await oldUse()).logReaders.length === 0);
  });
});
