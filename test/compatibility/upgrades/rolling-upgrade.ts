/** Upgrades a pair and its three gateways one by one, while an application works through each gateway. */
import { join } from 'node:path';
import { type GatewayProcess, startGateway } from '../../redis/gateway-process.ts';
import { type NodeProcess, TestCluster, eventually } from '../../support/cluster.ts';
import { effort } from '../../support/effort.ts';
import { freePort } from '../../support/free-port.ts';
import { type Release, checkOut, isInHistory } from '../../support/previous-version.ts';
import { LAUNCHER } from '../../support/program.ts';
import { skipNaming } from '../../support/requires.ts';

export interface Application {
  /** This number grows while the application works. */
  readonly progress: number;
  /** Calls the function, which stops the application's gateway and starts a new one at the same port. */
  during(replaceGateway: () => Promise<void>): Promise<void>;
  stop(): Promise<void>;
}

export interface UpgradeTest<Each extends Application> {
  readonly earlier: Release;
  /** Begins the title of each test. */
  readonly promise: string;
  /** Each application has to make this much progress after each step. */
  readonly progressPerStep: number;
  readonly startApplication: (port: number) => Each;
  readonly judge: (applications: readonly Each[]) => Promise<void>;
}

const GATEWAY_COUNT = 3;
const STEP_MS_MAX = 60_000;

export function describeUpgrade<Each extends Application>(test: UpgradeTest<Each>): void {
  describe(`an upgrade from ${test.earlier.version} under load on three gateways`, () => {
    let cluster: TestCluster;
    let nodes: NodeProcess[];
    const gateways: GatewayProcess[] = [];
    const applications: Each[] = [];

    beforeEach(async function () {
      if (!isInHistory(test.earlier)) {
        skipNaming(this, `needs commit ${test.earlier.commit}, which a shallow clone lacks`);
      }
      cluster = await TestCluster.create();
      const earlier = checkOut(test.earlier, join(cluster.directory, 'earlier'));
      const flags = { 'ack-default': 'step', arbiter: `file://${cluster.directory}/arbiter` };
      const primary = await cluster.start('a', flags, earlier);
      nodes = [await cluster.start('b', { ...flags, follow: primary.url }, earlier), primary];
      await untilFailoverIsPossible();
      while (gateways.length < GATEWAY_COUNT) gateways.push(await runGateway(earlier, await freePort()));
      applications.push(...gateways.map(({ port }) => test.startApplication(port)));
      await untilAllHaveWorked();
    });
    afterEach(async () => {
      await Promise.allSettled(applications.splice(0).map((application) => application.stop()));
      await Promise.all(gateways.splice(0).map(({ server }) => server.kill()));
      await cluster?.dispose();
    });

    // The manual recommends the first order.
    const orders = [
      { name: 'nodes', steps: [upgradeNodes, upgradeGateways] },
      { name: 'gateways', steps: [upgradeGateways, upgradeNodes] },
    ];
    for (const { name, steps } of effort({ quick: orders.slice(0, 1), full: orders })) {
      it(`${test.promise}, with the ${name} first`, async () => {
        for (const step of steps) await step();
        await eventually(runsCommandsOnPrimary, 40_000);
        await untilAllHaveWorked();
        await test.judge(applications);
      });
    }

    function runGateway(program: string, port: number): Promise<GatewayProcess> {
      const urls = nodes.map(({ url }) => url).join();
      return startGateway(port, [program, 'redis', '--port', String(port), '--url', urls]);
    }

    async function upgradeNodes(): Promise<void> {
      for (const node of nodes) {
        await node.stop();
        node.program = LAUNCHER;
        await node.restart();
        await untilFailoverIsPossible();
        await untilAllHaveWorked();
      }
    }

    async function upgradeGateways(): Promise<void> {
      for (const [index, { port, server }] of gateways.entries()) {
        await applications[index]!.during(async () => {
          await server.stop();
          gateways[index] = await runGateway(LAUNCHER, port);
        });
        await untilAllHaveWorked();
      }
    }

    function untilFailoverIsPossible(): Promise<void> {
      return eventually(async () => {
        const statuses = await Promise.all(nodes.map((node) => node.status()));
        return statuses.every(({ inStep, failover }) => inStep && failover!.isPossible);
      });
    }

    function untilAllHaveWorked(): Promise<void> {
      const goals = applications.map(({ progress }) => progress + test.progressPerStep);
      return eventually(
        () => applications.every(({ progress }, index) => progress >= goals[index]!),
        STEP_MS_MAX,
      );
    }

    async function runsCommandsOnPrimary(): Promise<boolean> {
      const answers = await Promise.all(nodes.map((node) => node.request('GET', '/metrics')));
      return answers.some(({ body }) => /^shiplog_redis_transactions_total [1-9]/m.test(body));
    }
  });
}
