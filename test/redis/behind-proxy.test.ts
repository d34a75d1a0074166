/** A gateway behind a proxy that does not pass `POST /redis`. */
import { expect } from 'chai';
import { type NodeProcess, TestCluster, eventually } from '../support/cluster.ts';
import { type CannedAnswer, FaultyLink, PROBE } from './faulty-link.ts';
import { GatewayRig } from './gateway-rig.ts';

const COMMANDS = /^POST \/redis/;
const PAGE = '<html>Our shop</html>';
const BAD_GATEWAY: CannedAnswer = { status: 502, body: PAGE };

describe('a gateway behind a proxy', () => {
  let cluster: TestCluster;
  let node: NodeProcess;
  let rig: GatewayRig;

  before(async () => {
    cluster = await TestCluster.create();
    node = await cluster.start('node');
  });
  after(() => cluster.dispose());
  beforeEach(async () => {
    rig = await GatewayRig.start(node);
  });
  afterEach(() => rig[Symbol.asyncDispose]());

  const append = (): Promise<string> => rig.wire.call('append', 'k', 'x');

  function hideRoute(link: FaultyLink, answer: CannedAnswer): void {
    link.answers = (request) => (request === PROBE || COMMANDS.test(request) ? answer : undefined);
  }

  for (const [name, answer] of Object.entries<CannedAnswer>({
    'a page': { status: 200, body: PAGE },
    'JSON of another program': { status: 200, body: '{"answer":{"results":[[7]]}}' },
    'an error of another program': { status: 400, body: '{"code":"invalid","detail":"no such form"}' },
    'no content': { status: 204, body: '' },
    'a redirect to a login': { status: 302, headers: { location: '/login' }, body: '' },
    'a redirect that keeps the method': { status: 307, headers: { location: '/shop' }, body: '' },
    '404': { status: 404, body: PAGE },
    '429': { status: 429, body: PAGE },
    '502': BAD_GATEWAY,
    '503': { status: 503, body: PAGE },
  })) {
    it(`sends no command to a route that answers with ${name}, and runs it itself`, async () => {
      hideRoute(rig.link, answer);
      expect([await append(), await append()]).to.deep.equal([':1', ':2']);
      expect([rig.link.probeCount, rig.countRequests(COMMANDS)]).to.deep.equal([1, 0]);
    });
  }

  it('probes an open route once, and writes nothing for that', async () => {
    await append();
    const { appended } = (await node.status()).positions;
    rig.clock.advanceSync(10_000);
    expect(await rig.wire.call('hdel', 'missing', 'field')).to.equal(':0');
    expect([rig.link.probeCount, rig.countRequests(COMMANDS)]).to.deep.equal([1, 2]);
    await using other = await GatewayRig.start(node);
    expect([await other.wire.call('hdel', 'missing', 'field'), other.link.probeCount]).to.deep.equal([
      ':0',
      1,
    ]);
    expect((await node.status()).positions.appended).to.equal(appended);
  });

  it('notices after 10 s that the proxy passes the route', async () => {
    hideRoute(rig.link, BAD_GATEWAY);
    await append();
    rig.link.answers = () => undefined;
    rig.clock.advanceSync(10_000);
    await eventually(async () => (await append()).startsWith(':') && rig.countRequests(COMMANDS) > 0);
    expect(rig.link.probeCount).to.equal(2);
  });

  it('does not take an outage for a closed route', async () => {
    await rig.local.gateway.tryCluster();
    let failureCount = 0;
    rig.link.answers = () => (failureCount++ < 2 ? BAD_GATEWAY : undefined);
    expect([await append(), rig.countRequests(COMMANDS)]).to.deep.equal([':1', 0]);
    expect([await append(), rig.countRequests(COMMANDS)]).to.deep.equal([':2', 1]);
  });

  it('waits only a second for a probe that gets no answer', async () => {
    rig.link.holds = new RegExp(PROBE);
    const appending = append();
    await eventually(async () => rig.link.probeCount === 1);
    rig.clock.advanceSync(1_000);
    expect([await appending, rig.countRequests(COMMANDS)]).to.deep.equal([':1', 0]);
  });

  it('probes new URLs, where one without a node does not close the route, but one that hides it does', async () => {
    await using second = await FaultyLink.to(node);
    await append();
    second.answers = () => BAD_GATEWAY;
    rig.local.gateway.reconfigure({ urls: [rig.link.url, second.url] });
    expect([await append(), second.probeCount, rig.countRequests(COMMANDS)]).to.deep.equal([':2', 1, 2]);
    hideRoute(second, BAD_GATEWAY);
    rig.clock.advanceSync(10_000);
    await eventually(async () => {
      const countBefore = rig.countRequests(COMMANDS);
      return (await append()).startsWith(':') && rig.countRequests(COMMANDS) === countBefore;
    });
  });

  it('probes again after a command has failed, because the proxy may have changed', async () => {
    await append();
    hideRoute(rig.link, { status: 403, body: PAGE });
    expect(await append()).to.equal(':2');
    hideRoute(rig.link, BAD_GATEWAY);
    rig.clock.advanceSync(10_000);
    expect([await append(), rig.link.probeCount, rig.countRequests(COMMANDS)]).to.deep.equal([':3', 2, 2]);
  });
});
