/** Upgrades a pair of the previous release and its three gateways one by one, under load on each gateway. */
import { cpSync } from 'node:fs';
import { join } from 'node:path';
import { expect } from 'chai';
import { shiplog } from '../../cli/shiplog-process.ts';
import { TestCluster } from '../../support/cluster.ts';
import { isInHistory, releases } from '../../support/previous-version.ts';
import { LAUNCHER } from '../../support/program.ts';
import { skipNaming } from '../../support/requires.ts';
import { type Application, MixedSite } from './mixed-site.ts';

/** A node is named by the role that it has at the start. */
type Step = 'replica' | 'primary' | 'gateways';

export interface UpgradeTest<Each extends Application> {
  /** Each order is one test. */
  readonly orders: readonly (readonly Step[])[];
  /** The primary starts on this directory of `test/fixtures`, which an early release has written. */
  readonly fixture?: string;
  /** Begins the title of each test. */
  readonly promise: string;
  /** Each application has to make this much progress after each step. */
  readonly progressPerStep: number;
  readonly startApplication: (port: number) => Each;
  readonly judge: (applications: readonly Each[]) => Promise<void>;
}

const PREVIOUS = releases()[0]!;
const FIXTURES = join(import.meta.dirname, '../../fixtures');

export function describeUpgrade<Each extends Application>(test: UpgradeTest<Each>): void {
  describe(`an upgrade from ${PREVIOUS.version} under load on three gateways`, () => {
    let site: MixedSite<Each>;

    beforeEach(async function () {
      if (!isInHistory(PREVIOUS)) {
        skipNaming(this, `needs commit ${PREVIOUS.commit}, which a shallow clone lacks`);
      }
      const cluster = await TestCluster.create();
      site = new MixedSite(cluster, PREVIOUS, test.progressPerStep);
      if (test.fixture !== undefined) {
        cpSync(join(FIXTURES, test.fixture), join(cluster.directory, 'a'), { recursive: true });
      }
      await site.startNodes();
      await site.startApplications((port) => test.startApplication(port));
    });
    afterEach(() => site?.dispose());

    for (const order of test.orders) {
      it(`${test.promise}, in the order ${order.join(', ')}`, async () => {
        const [replica, primary] = site.nodes;
        for (const step of order) {
          if (step === 'gateways') await site.installOnGateways(LAUNCHER);
          else await site.installOnNodes(LAUNCHER, [step === 'primary' ? primary! : replica!]);
        }
        const finish = await shiplog(['upgrade', 'finish', '--url', site.nodes.map(({ url }) => url).join()]);
        expect(finish.code, finish.stderr).to.equal(0);
        expect(await waitingFormats()).to.deep.equal([]);
        await site.untilAllHaveWorked();
        await test.judge(site.applications);
      });
    }

    async function waitingFormats(): Promise<readonly string[]> {
      const statuses = await Promise.all(site.nodes.map((node) => node.status()));
      return statuses.flatMap(({ formats }) => formats!.waiting);
    }
  });
}
