import { expect } from 'chai';
import { restore, stub } from 'sinon';
import { OWN_WRITE_LEVEL } from '../../../lib/protocol/write-level.ts';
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

  it('tells the lowest write level that a member has reported', async () => {
    const { report } = server.node;
    const member = { nodeId: 'a', name: 'a', url: 'http://a' };
    const status = { ...report.status(), members: [member, { ...member, writeLevel: 8 }] };
    expect(await read('?facts=true', [])).to.include({ lowestWriteLevel: OWN_WRITE_LEVEL });
    stub(report, 'status').returns(status);
    expect(await read('?facts=true', [])).to.include({ lowestWriteLevel: 8 });
  });

  it('changes nothing for other reads', async () => {
    expect(await read('?facts=false', ['none'])).to.have.all.keys('position', 'values');
    await problemOf(await server.post('/mget?facts=false', '{"keys":[]}'), 400, 'bad-request');
    await problemOf(await server.post('/mget?facts=yes', '{"keys":["a"]}'), 400, 'bad-request');
  });
});
