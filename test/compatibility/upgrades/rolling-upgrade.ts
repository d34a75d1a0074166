/** Upgrades a pair and its three gateways one by one, while an application works through each gateway. */
import { TestCluster, eventually } from '../../support/cluster.ts';
import { effort } from '../../support/effort.ts';
import { type Release, isInHistory } from '../../support/previous-version.ts';
import { LAUNCHER } from '../../support/program.ts';
import { skipNaming } from '../../support/requires.ts';
import { type Application, MixedSite } from './mixed-site.ts';

export interface UpgradeTest<Each extends Application> {
  readonly earlier: Release;
  /** Begins the title of each test. */
  readonly promise: string;
  /** Each application has to make this much progress after each step. */
  readonly progressPerStep: number;
  readonly startApplication: (port: number) => Each;
  readonly judge: (applications: readonly Each[]) => Promise<void>;
}

export function describeUpgrade<Each extends Application>(test: UpgradeTest<Each>): void {
  describe(`an upgrade from ${test.earlier.version} under load on three gateways`, () => {
    let site: MixedSite<Each>;

    beforeEach(async function () {
      if (!isInHistory(test.earlier)) {
        skipNaming(this, `needs commit ${test.earlier.commit}, which a shallow clone lacks`);
      }
      site = new MixedSite(await TestCluster.create(), test.earlier, test.progressPerStep);
      await site.startNodes();
      await site.startApplications((port) => test.startApplication(port));
    });
    afterEach(() => site?.dispose());

    const upgradeNodes = () => site.installOnNodes(LAUNCHER);
    const upgradeGateways = () => site.installOnGateways(LAUNCHER);
    // The manual recommends the first order.
    const orders = [
      { name: 'nodes', steps: [upgradeNodes, upgradeGateways] },
      { name: 'gateways', steps: [upgradeGateways, upgradeNodes] },
    ];
    for (const { name, steps } of effort({ quick: orders.slice(0, 1), full: orders })) {
      it(`${test.promise}, with the ${name} first`, async () => {
        for (const step of steps) await step();
        await eventually(runsCommandsOnPrimary, 40_000);
        await site.untilAllHaveWorked();
        await test.judge(site.applications);
      });
    }

    async function runsCommandsOnPrimary(): Promise<boolean> {
      const answers = await Promise.all(site.nodes.map((node) => node.request('GET', '/metrics')));
      return answers.some(({ body }) => /^shiplog_redis_transactions_total [1-9]/m.test(body));
    }
  });
}
