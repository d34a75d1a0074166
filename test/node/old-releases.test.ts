import { expect } from 'chai';
import { spy, stub } from 'sinon';
import { WRITE_LEVEL_HEADERS } from '../../lib/cluster/membership/stated-level.ts';
import { type Member, MemberList } from '../../lib/cluster/membership/member-list.ts';
import { encodeControl } from '../../lib/cluster/replication/stream-protocol.ts';
import { bodyOf } from '../../lib/env/network/transport.ts';
import { SILENT_LOGGER } from '../../lib/env/observe/logger.ts';
import { oldReleaseMessage } from '../../lib/protocol/old-release.ts';
import { rejectionOf } from '../env/rejection.ts';
import { type Machine, MemoryCluster, handlerOf } from '../support/memory-cluster.ts';
import { checkOf, untilVerdict } from './checks/verdicts.ts';

const RELEASE_1_1 = { 'shiplog-write-level': '13' };
const RELEASE_1_2 = { 'shiplog-write-level': '14', 'shiplog-release': '1.2.0' };

describe('a node of a release before 2.0.0', () => {
  /** These headers take the place of the level that a node states. */
  let stated: Readonly<Record<string, string>>;
  let cluster: MemoryCluster;
  let a: Machine;
  let b: Machine;

  beforeEach(async () => {
    stated = WRITE_LEVEL_HEADERS;
    cluster = new MemoryCluster(1, (node) => (request) => {
      const { 'shiplog-write-level': _, ...headers } = request.headers;
      return handlerOf(node)({ ...request, headers: { ...headers, ...stated } });
    });
    a = cluster.machine('a');
    await a.start();
    b = cluster.machine('b', { follow: a.url });
  });
  afterEach(() => cluster.stopAll());

  async function joinAndStop(): Promise<void> {
    await b.start();
    await cluster.clock.untilTrue(() => b.node.report.health().ok && membersOf(a).length === 2);
    await b.stop();
  }

  const membersOf = ({ node }: Machine): readonly Member[] => node.report.status().members;

  for (const [what, headers] of Object.entries({
    'release 1.2': RELEASE_1_2,
    'a lower level': RELEASE_1_1,
    'no level': {},
  })) {
    it(`gets no log if it states ${what}, and follows once it is upgraded`, async () => {
      await joinAndStop();
      await cluster.clock.until(a.put('key', 'value'));
      stated = headers;
      await b.start();
      await cluster.clock.advance(5_000);
      expect(checkOf(b, 'replication')!.cause).to.include(oldReleaseMessage('the node b'));
      expect(checkOf(a, 'log-format')!.cause).to.include('it refuses b');
      expect(a.node.report.status().formats!.olderNodes).to.deep.equal(['b']);
      expect(b.get('key')).to.equal(undefined);
      stated = WRITE_LEVEL_HEADERS;
      await cluster.clock.untilTrue(() => b.get('key') === 'value');
      expect(checkOf(a, 'log-format')).to.include({ verdict: 'ok' });
    });
  }

  it('fails no check a minute after it has stopped', async () => {
    await joinAndStop();
    stated = RELEASE_1_1;
    await b.start();
    await untilVerdict(cluster, a, 'log-format', 'failed');
    await b.stop();
    await cluster.clock.advance(61_000);
    expect(checkOf(a, 'log-format')).to.include({ verdict: 'ok' });
  });

  it('ends if it is a replica within a program', async () => {
    b = cluster.machine('embedded', { follow: a.url, neverTakesOver: true });
    await b.start();
    await cluster.clock.untilTrue(() => b.node.report.health().ok);
    await b.stop();
    stated = RELEASE_1_1;
    await b.start();
    expect(await cluster.clock.until(b.node.failed)).to.include({ code: 'outdated-member' });
  });

  it('keeps an upgrade from finishing as long as it is a member', async () => {
    const add = stub(MemberList.prototype, 'add');
    add.callsFake(function (this: MemberList, member) {
      return add.wrappedMethod.call(this, { ...member, writeLevel: 13 });
    });
    await joinAndStop().finally(() => add.restore());
    await a.stop();
    await a.start();
    const finish = (): Promise<void> => cluster.clock.until(a.node.admin.finishUpgrade());
    expect(await rejectionOf(finish())).to.include({ message: oldReleaseMessage('the member b') });
    await b.start();
    await cluster.clock.advance(5_000);
    await finish();
    expect(await rejectionOf(b.node.admin.finishUpgrade())).to.include({ code: 'not-primary' });
  });

  for (const [title, listed, own, isRefused] of [
    ['is not followed if its hello states a lower level', { writeLevel: 13 }, { writeLevel: 13 }, true],
    ['is not followed if only its member list states a level, as in 1.2', { writeLevel: 14 }, {}, true],
    ['is not mistaken for an upgraded node with an old entry', { writeLevel: 13 }, { writeLevel: 14 }, false],
  ] as const) {
    it(title, async () => {
      await joinAndStop();
      const { clusterId, nodeId } = a.node.report.status();
      const members = [{ nodeId, name: 'a', url: a.url, ...listed }];
      const sender = { streamId: nodeId, clusterId: clusterId!, nodeId, nodeName: 'a' };
      const hello = encodeControl({ kind: 'hello', ...sender, members, ...own });
      cluster.network.unlisten(a.url);
      cluster.network.listen(a.url, async (request) =>
        request.target.startsWith('/wal')
          ? { status: 200, headers: {}, body: bodyOf(hello) }
          : handlerOf(a.node)(request),
      );
      const [info, warn] = [spy(), spy()];
      b.logger = { ...SILENT_LOGGER, info, warn };
      await b.start();
      await cluster.clock.advance(2_000);
      expect(JSON.stringify(warn.args).includes(oldReleaseMessage('the node a'))).to.equal(isRefused);
      expect(info.calledWith('following')).to.equal(!isRefused);
    });
  }
});

describe('a node before 2.0.0, which states no table format', () => {
  it('is told to upgrade when it needs a snapshot, asks at a slow pace, and joins once it is upgraded', async () => {
    const requests = { areOld: true, count: 0 };
    const cluster = new MemoryCluster(1, (node) => (request) => {
      const { 'shiplog-table-format': _, ...headers } = request.headers;
      if (request.target.startsWith('/snapshot')) requests.count += 1;
      return handlerOf(node)(requests.areOld ? { ...request, headers } : request);
    });
    const a = cluster.machine('a');
    const b = cluster.machine('b', { follow: a.url });
    const logs = [a, b].map((machine) => {
      const [info, warn] = [spy(), spy()];
      machine.logger = { ...SILENT_LOGGER, info, warn };
      return { info, warn };
    });
    await a.start();
    await cluster.clock.until(a.put('key', 'value'));
    await b.start();
    await cluster.clock.advance(60_000);
    for (const { info, warn } of logs) {
      const told = warn.args.filter((line) =>
        JSON.stringify(line).includes(oldReleaseMessage('the joining node')),
      );
      expect(told).to.have.length(1);
      expect(info.calledWith('made a snapshot')).to.equal(false);
    }
    expect(requests.count).to.be.within(2, 60);
    requests.areOld = false;
    await cluster.clock.untilTrue(() => b.node.report.health().ok);
    expect(b.get('key')).to.equal('value');
    await cluster.stopAll();
  });
});
