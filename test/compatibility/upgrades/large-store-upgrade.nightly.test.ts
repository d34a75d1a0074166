import { Readable } from 'node:stream';
import { expect } from 'chai';
import { shiplog } from '../../cli/shiplog-process.ts';
import { type NodeProcess, TestCluster } from '../../support/cluster.ts';
import { isInHistory } from '../../support/previous-version.ts';
import { LAUNCHER } from '../../support/program.ts';
import { skipNaming } from '../../support/requires.ts';
import { SESSION_COUNT, SessionApplication, Sessions, importLines } from './million-sessions.ts';
import { MixedSite } from './mixed-site.ts';

/** The last release without the index of expiry buckets. */
const RELEASE = { version: '1.0.0', commit: 'd26fed8' };
const SESSIONS_PER_IMPORT = 50_000;
const CALLS_PER_STEP = 200;

describe(`a pair of ${RELEASE.version} with a million sessions, under load on three gateways`, function () {
  this.timeout(20 * 60_000);
  const sessions = new Sessions();
  let site: MixedSite<SessionApplication>;

  before(async function () {
    if (!isInHistory(RELEASE)) {
      skipNaming(this, `needs commit ${RELEASE.commit}, which a shallow clone lacks`);
    }
    site = new MixedSite(await TestCluster.create(), RELEASE, CALLS_PER_STEP);
    await site.startNodes();
    for (let first = 0; first < SESSION_COUNT; first += SESSIONS_PER_IMPORT) await importSessions(first);
    await site.untilFailoverIsPossible();
    await site.startApplications((port) => new SessionApplication(port, sessions));
  });
  after(() => site?.dispose());

  it('upgrades in both orders, can go back until the upgrade is finished, and loses nothing', async () => {
    await site.installOnNodes(LAUNCHER, await inOrder('replica', 'primary'));
    await site.installOnGateways(LAUNCHER);
    expect(await waitingFormats()).to.deep.equal(['expiryBuckets']);

    await site.installOnGateways(site.earlier);
    await site.installOnNodes(site.earlier);
    for (const node of site.nodes) expect(await node.status()).to.include({ version: RELEASE.version });

    await site.installOnGateways(LAUNCHER);
    await site.installOnNodes(LAUNCHER, await inOrder('primary', 'replica'));
    const finish = await shiplog(['upgrade', 'finish', '--url', site.nodes.map(({ url }) => url).join()]);
    expect(finish.code, finish.stderr).to.equal(0);
    expect(await waitingFormats()).to.deep.equal([]);
    for (const node of site.nodes) {
      // A count waits for the new index.
      expect((await node.request('GET', '/keys?prefix=redis/0/&count=true')).body.trim()).to.equal(
        String(SESSION_COUNT),
      );
    }
    await site.untilAllHaveWorked();

    await Promise.all(site.applications.map((application) => application.stop()));
    await site.untilFailoverIsPossible();
    await Promise.all(site.nodes.map(expectAllSessions));
    for (const node of site.nodes) expect(await node.stop()).to.equal(0);
    for (const node of site.nodes) {
      node.program = site.earlier;
      node.launch();
      expect(await node.exited, node.stderr).to.be.oneOf([66, 70]);
      expect(node.stderr).to.include('has format 13');
    }
  });

  async function importSessions(first: number): Promise<void> {
    const body = importLines(first, SESSIONS_PER_IMPORT);
    const [primary] = await inOrder('primary');
    const answer = await primary!.request('POST', '/import?progress=false', { body });
    expect(answer.status, answer.body).to.equal(200);
  }

  async function inOrder(...roles: readonly string[]): Promise<readonly NodeProcess[]> {
    const statuses = await Promise.all(site.nodes.map((node) => node.status()));
    return roles.map((role) => site.nodes[statuses.findIndex((status) => status.role === role)]!);
  }

  async function waitingFormats(): Promise<readonly string[]> {
    const [primary] = await inOrder('primary');
    return (await primary!.status()).formats!.waiting;
  }

  async function expectAllSessions(node: NodeProcess): Promise<void> {
    const { body } = await fetch(`${node.url}/export?prefix=redis/0/`);
    await sessions.expectAllIn(Readable.fromWeb(body!), node.name);
  }
});
