/** The libraries share one pair and one sequence of faults, so each test builds on those before it. */
import { expect } from 'chai';
import { type NodeProcess, TestCluster, eventually, pause } from '../../support/cluster.ts';
import { requires } from '../../support/requires.ts';
import { type GatewayProcess, djangoPython, restartGateway, spawnGateway } from '../gateway-process.ts';
import { Site } from './site.ts';

/** This is longer than a gateway lets a command wait by default. */
const OUTAGE_MS = 20_000;

describe('Sidekiq, Laravel, BullMQ and Celery on three gateways', () => {
  let cluster: TestCluster | undefined;
  let first: NodeProcess;
  let second: NodeProcess;
  const gateways: GatewayProcess[] = [];
  const sites: Site[] = [];

  before(async function () {
    requires(this, 'linux', 'sidekiq', 'php', 'celery', 'django-admin');
    cluster = await TestCluster.create();
    [first, second] = await cluster.startPair({ arbiter: `file://${cluster.directory}/arbiter` });
    while (gateways.length < 3) gateways.push(await spawnGateway([first, second]));
    const ports = gateways.map(({ port }) => port);
    const commands = {
      Celery: [djangoPython(), 'celery_site.py'],
      Sidekiq: ['ruby', 'sidekiq_site.rb'],
      BullMQ: [process.execPath, 'bullmq-site.ts'],
      Laravel: ['php', 'laravel_site.php'],
    };
    // The libraries start one after another, so that the nodes keep their share of a small machine.
    for (const [name, command] of Object.entries(commands)) {
      sites.push(new Site(name, command, ports));
      await sites.at(-1)!.untilAtWork();
    }
  });
  after(async () => {
    for (const each of [...sites, ...gateways]) await each[Symbol.asyncDispose]();
    await cluster?.dispose();
  });

  afterEach(function () {
    if (this.currentTest!.isFailed()) {
      const logs = [first.stderr, second.stderr, ...gateways.map(({ server }) => server.output)];
      console.log(logs.join('\n').replaceAll(/.*a call was slow.*\n/g, ''));
    }
  });

  async function expectEachJobOnce(): Promise<void> {
    await Promise.all(sites.map((site) => site.untilAtWork()));
    for (const { name, failedSends, repeatedJobs, refusals } of sites) {
      expect({ failedSends, repeatedJobs, refusals }, name).to.deep.equal({
        failedSends: [],
        repeatedJobs: [],
        refusals: [],
      });
    }
  }

  it('run each job once', expectEachJobOnce);

  it('run each job once, without an error, when the primary is killed', async () => {
    await eventually(async () => (await second.status()).failover!.isPossible);
    await first.kill();
    await expectEachJobOnce();
    expect(await second.status()).to.include({ role: 'primary' });
  });

  it('run each job once, without an error, through a switchover', async () => {
    await first.restart();
    await cluster!.inStep();
    expect(await first.promote()).to.equal(true);
    await expectEachJobOnce();
  });

  it('lose no acknowledged job and no worker in an outage', async () => {
    // Sidekiq's scheduler takes a job and pushes it in two steps, and drops the job if either step fails.
    for (const site of sites) site.delaysJobs = false;
    await expectEachJobOnce();

    for (const node of [first, second]) node.signal('SIGSTOP');
    await pause(OUTAGE_MS);
    for (const node of [first, second]) node.thaw();
    await Promise.all(sites.map((site) => site.untilAtWork()));
  });

  it("lose no acknowledged job and no worker in a gateway's restart", async () => {
    // Celery drops a task if its gateway stops between BRPOP and the task's note. The other libraries stay busy.
    const celery = sites.find(({ name }) => name === 'Celery')!;
    await celery.whileIdle(async () => {
      gateways[0] = await restartGateway(gateways[0]!);
    });
    await Promise.all(sites.map((site) => site.untilAtWork()));
  });
});
