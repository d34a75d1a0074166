import { expect } from 'chai';
import { GatewayClient } from '../../../lib/redis/client/gateway-client.ts';
import type { GatewayReport, GatewaysDocument } from '../../../lib/redis/protocol/gateway-document.ts';
import { type NodeProcess, TestCluster, eventually } from '../../support/cluster.ts';
import { problem } from '../faulty-link.ts';
import { GatewayRig } from '../gateway-rig.ts';
import { startLocalGateway } from '../local-gateway.ts';

const REPORTS = /^POST \/gateways/;

describe('the reports of a gateway', () => {
  let cluster: TestCluster;
  let primary: NodeProcess;
  let replica: NodeProcess;
  before(async () => {
    cluster = await TestCluster.create();
    [primary, replica] = await cluster.startPair();
  });
  after(() => cluster.dispose());

  async function reportOn(node: NodeProcess, wanted: string): Promise<GatewayReport | undefined> {
    const { gateways } = JSON.parse((await node.request('GET', '/gateways')).body) as GatewaysDocument;
    return gateways.find(({ prefix }) => prefix === wanted);
  }

  it('reach each of its nodes, and write nothing', async () => {
    const { appended } = (await primary.status()).positions;
    await using local = await startLocalGateway([primary, replica], { prefix: 'both/', hasNearCache: false });
    local.gateway.startReports();
    for (const node of [primary, replica]) {
      await eventually(async () => (await reportOn(node, 'both/')) !== undefined);
      expect(await reportOn(node, 'both/')).to.include({ name: 'local-gateway', nearCache: null });
    }
    expect((await primary.status()).positions.appended).to.equal(appended);
  });

  it('count the commands and hits of the last minute', async () => {
    await using rig = await GatewayRig.start(primary);
    const sent = (): readonly GatewayReport[] =>
      rig.link.requests
        .filter((request) => REPORTS.test(request))
        .map((request) => JSON.parse(request.slice(request.indexOf('{'))) as GatewayReport);
    await rig.wire.call('set', 'a', '1');
    await rig.wire.call('mget', 'a', 'b', 'c');
    rig.local.gateway.startReports();
    await eventually(async () => sent().length === 1);
    expect(sent()[0]).to.deep.include({
      connections: 1,
      commands: 3,
      keyspace: { hits: 1, misses: 2 },
      nearCache: { hits: 0, misses: 3 },
    });
    rig.clock.advanceSync(63_000);
    await eventually(async () =>
      sent().some(({ windowMs, commands }) => windowMs >= 60_000 && commands === 0),
    );
  });

  it('have no near cache while the primary grants no cache leases, as in a pair without an arbiter', async () => {
    await using rig = await GatewayRig.start(primary);
    await eventually(async () => {
      await rig.wire.call('get', 'hot');
      return rig.local.gateway.figures().nearCache.refusal !== undefined;
    });
    rig.local.gateway.startReports();
    await eventually(async () => (await reportOn(primary, rig.prefix))?.nearCache === null);
  });

  it('are not repeated if a proxy has no backend for them, and go on when it has one', async () => {
    await using rig = await GatewayRig.start(primary);
    rig.link.answers = (request) => (REPORTS.test(request) ? { status: 503, body: '<html>' } : undefined);
    const client = new GatewayClient([rig.link.url], {});
    const failure = await client.report({} as GatewayReport, new AbortController().signal).catch(String);
    expect(failure).to.include('HTTP 503');
    expect(rig.countRequests(REPORTS)).to.equal(1);
    rig.local.gateway.startReports();
    await eventually(async () => rig.countRequests(REPORTS) === 2);
    expect(await rig.wire.call('set', 'a', '1')).to.equal('+OK');
    rig.link.answers = () => undefined;
    rig.clock.advanceSync(6_000);
    await eventually(async () => (await reportOn(primary, rig.prefix)) !== undefined);
  });

  for (const [refuser, answer] of Object.entries({
    'a node refuses them': problem(404, 'no-such-route'),
    'a proxy answers them with a page': { status: 200, body: '<html>' },
    'a proxy redirects them': { status: 302, headers: { location: '/login' }, body: '' },
  })) {
    it(`become rare if ${refuser}, and disturb nothing`, async () => {
      await using rig = await GatewayRig.start(primary);
      rig.link.answers = (request) => (REPORTS.test(request) ? answer : undefined);
      rig.local.gateway.startReports();
      await eventually(async () => rig.countRequests(REPORTS) === 1);
      // This round trip lets the refusal arrive.
      expect(await rig.wire.call('set', 'a', '1')).to.equal('+OK');
      rig.clock.advanceSync(57_000);
      expect(await rig.wire.call('get', 'a')).to.equal('$1 1');
      expect([rig.countRequests(REPORTS), rig.local.log]).to.deep.equal([1, []]);
      rig.link.answers = () => undefined;
      rig.clock.advanceSync(6_000);
      await eventually(async () => (await reportOn(primary, rig.prefix)) !== undefined);
    });
  }
});
