import { createInterface } from 'node:readline';
import { Readable } from 'node:stream';
import { expect } from 'chai';
import { shiplog } from '../../cli/shiplog-process.ts';
import { Wire } from '../../redis/wire.ts';
import { type NodeProcess, TestCluster } from '../../support/cluster.ts';
import { isInHistory } from '../../support/previous-version.ts';
import { LAUNCHER } from '../../support/program.ts';
import { skipNaming } from '../../support/requires.ts';
import { type Application, MixedSite } from './mixed-site.ts';

/** The last release without the index of expiry buckets. */
const RELEASE = { version: '1.0.0', commit: 'd26fed8' };
const SESSION_COUNT = 1_000_000;
const SESSIONS_PER_IMPORT = 50_000;
const CALLERS_PER_GATEWAY = 4;
const CALLS_PER_STEP = 200;
const TTL_MINUTES_MAX = 12 * 24 * 60;

const keyOf = (session: number): string => `session:${String(session).padStart(7, '0')}`;
const valueOf = (session: number, version: number): string => `${session}/${version}/`.padEnd(250, 'v');
const ttlMinutesOf = (session: number): number => 120 + ((session * 7_919) % TTL_MINUTES_MAX);

/** What the applications of all gateways know together. */
class Sessions {
  /** The last acknowledged version of each session. */
  readonly versions = new Uint32Array(SESSION_COUNT);
  readonly #inUse = new Set<number>();

  /** Reads a random session, and writes its next version. @throws for any error, and for a stale value. */
  async renewOne(wire: Wire): Promise<void> {
    let session;
    do session = Math.floor(Math.random() * SESSION_COUNT);
    while (this.#inUse.has(session));
    this.#inUse.add(session);
    const version = this.versions[session]!;
    expect(await wire.call('get', keyOf(session))).to.equal(`$250 ${valueOf(session, version)}`);
    const ttl = String(60 * ttlMinutesOf(session + version));
    expect(await wire.call('set', keyOf(session), valueOf(session, version + 1), 'ex', ttl)).to.equal('+OK');
    this.versions[session] = version + 1;
    this.#inUse.delete(session);
  }
}

/** Its callers renew sessions without a pause. They wait while their gateway is replaced. */
class SessionApplication implements Application {
  readonly #port: number;
  readonly #sessions: Sessions;
  #callers: Promise<void>[] = [];
  #isRunning = false;
  #renewals = 0;
  #failure: Error | undefined;

  constructor(port: number, sessions: Sessions) {
    this.#port = port;
    this.#sessions = sessions;
    this.#start();
  }

  get progress(): number {
    this.#requireNoFailure();
    return this.#renewals;
  }

  async during(replaceGateway: () => Promise<void>): Promise<void> {
    await this.stop();
    await replaceGateway();
    this.#start();
  }

  async stop(): Promise<void> {
    this.#isRunning = false;
    await Promise.all(this.#callers);
    this.#requireNoFailure();
  }

  #start(): void {
    this.#isRunning = true;
    this.#callers = Array.from({ length: CALLERS_PER_GATEWAY }, () =>
      this.#call().catch((error: unknown) => void (this.#failure ??= error as Error)),
    );
  }

  async #call(): Promise<void> {
    using wire = new Wire(this.#port);
    while (this.#isRunning) {
      await this.#sessions.renewOne(wire);
      this.#renewals += 1;
    }
  }

  #requireNoFailure(): void {
    if (this.#failure !== undefined) throw this.#failure;
  }
}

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
    const lines = Array.from({ length: SESSIONS_PER_IMPORT }, (_, index) => first + index).map((session) =>
      JSON.stringify({
        key: `redis/0/${keyOf(session)}`,
        value: valueOf(session, 0),
        ttl: `${ttlMinutesOf(session)}m`,
      }),
    );
    const [primary] = await inOrder('primary');
    const answer = await primary!.request('POST', '/import?progress=false', { body: lines.join('\n') });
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
    let session = 0;
    for await (const line of createInterface({ input: Readable.fromWeb(body!) })) {
      const { key, value, expires } = JSON.parse(line) as Record<string, string | undefined>;
      if (key === undefined) continue;
      const isRight =
        key === `redis/0/${keyOf(session)}` &&
        value === valueOf(session, sessions.versions[session]!) &&
        expires !== undefined;
      if (!isRight) expect.fail(`${node.name} has ${line} in place of ${keyOf(session)}`);
      session += 1;
    }
    expect(session).to.equal(SESSION_COUNT);
  }
});
