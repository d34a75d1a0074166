import { expect } from 'chai';
import { restore, stub } from 'sinon';
import { failoverStatus } from '../../support/failover-status.ts';
import { TestServer, problemOf } from '../test-server.ts';

describe('/mget with facts=true', () => {
  let server: TestServer;

  before(async () => {
    server = await TestServer.start();
  });
  after(() => server.stop());
  afterEach(() => restore());

  const read = async (query: string, keys: readonly string[]): Promise<unknown> =>
    (await server.post(`/mget${query}`, JSON.stringify({ keys }))).json();

  it('tells the time without reading a key', async () => {
    expect(await read('?facts=true', [])).to.deep.include({
      clusterId: server.node.report.status().clusterId,
      timeMs: server.memory.clock.wallMs(),
      failover: null,
      allowedFormats: ['renewals', 'pages', 'expiryBuckets'],
      hasRedisRoute: true,
      lowestWriteLevel: 14,
      values: [],
    });
  });

  it('tells whether failover is paused, beside the values', async () => {
    const { report } = server.node;
    const failover = failoverStatus({ kind: 'paused', reason: 'an operator has paused it' });
    const status = { ...report.status(), failover };
    stub(report, 'status').returns(status);
    expect(await read('?facts=true', ['none'])).to.deep.include({
      failover: { isPaused: true },
      values: [{ key: 'none', value: null }],
    });
  });

  it('changes nothing for other reads', async () => {
    expect(await read('?facts=false', ['none'])).to.have.all.keys('position', 'values');
    await problemOf(await server.post('/mget?facts=false', '{"keys":[]}'), 400, 'bad-request');
    await problemOf(await server.post('/mget?facts=yes', '{"keys":["a"]}'), 400, 'bad-request');
  });
});
