/** A pair with an arbiter and three gateways, whose programs are replaced one by one under load. */
import { join } from 'node:path';
import { type GatewayProcess, startGateway } from '../../redis/gateway-process.ts';
import { type NodeProcess, type TestCluster, eventually } from '../../support/cluster.ts';
import { freePort } from '../../support/free-port.ts';
import { type Release, checkOut } from '../../support/previous-version.ts';

export interface Application {
  /** This number grows while the application works. */
  readonly progress: number;
  /** Calls the function, which stops the application's gateway and starts a new one at the same port. */
  during(replaceGateway: () => Promise<void>): Promise<void>;
  stop(): Promise<void>;
}

const GATEWAY_COUNT = 3;
const STEP_MS_MAX = 60_000;

export class MixedSite<Each extends Application> {
  /** The program of the earlier release. */
  readonly earlier: string;
  /** The first replica, and then the first primary. */
  readonly nodes: NodeProcess[] = [];
  readonly applications: Each[] = [];
  readonly #cluster: TestCluster;
  readonly #gateways: GatewayProcess[] = [];
  readonly #progressPerStep: number;

  /** @param progressPerStep each application has to make this much progress after each restart. */
  constructor(cluster: TestCluster, earlier: Release, progressPerStep: number) {
    this.#cluster = cluster;
    this.#progressPerStep = progressPerStep;
    this.earlier = checkOut(earlier, join(cluster.directory, 'earlier'));
  }

  async startNodes(): Promise<void> {
    const flags = { 'ack-default': 'step', arbiter: `file://${this.#cluster.directory}/arbiter` };
    const primary = await this.#cluster.start('a', flags, this.earlier);
    this.nodes.push(await this.#cluster.start('b', { ...flags, follow: primary.url }, this.earlier), primary);
    await this.untilFailoverIsPossible();
  }

  /** Starts the gateways, and an application on each. */
  async startApplications(start: (port: number, index: number) => Each): Promise<void> {
    while (this.#gateways.length < GATEWAY_COUNT) {
      this.#gateways.push(await this.#runGateway(this.earlier, await freePort()));
    }
    this.applications.push(...this.#gateways.map(({ port }, index) => start(port, index)));
    await this.untilAllHaveWorked();
  }

  async installOnNodes(program: string, nodes: readonly NodeProcess[]): Promise<void> {
    for (const node of nodes) {
      await node.stop();
      node.program = program;
      await node.restart();
      await this.untilFailoverIsPossible();
      await this.untilAllHaveWorked();
    }
  }

  async installOnGateways(program: string): Promise<void> {
    for (const [index, { port, server }] of this.#gateways.entries()) {
      await this.applications[index]!.during(async () => {
        await server.stop();
        this.#gateways[index] = await this.#runGateway(program, port);
      });
      await this.untilAllHaveWorked();
    }
  }

  untilFailoverIsPossible(): Promise<void> {
    return eventually(async () => {
      const statuses = await Promise.all(this.nodes.map((node) => node.status()));
      return statuses.every(({ inStep, failover }) => inStep && failover!.isPossible);
    });
  }

  untilAllHaveWorked(): Promise<void> {
    const goals = this.applications.map(({ progress }) => progress + this.#progressPerStep);
    return eventually(
      () => this.applications.every(({ progress }, index) => progress >= goals[index]!),
      STEP_MS_MAX,
    );
  }

  async dispose(): Promise<void> {
    await Promise.allSettled(this.applications.map((application) => application.stop()));
    await Promise.all(this.#gateways.map(({ server }) => server.kill()));
    await this.#cluster.dispose();
  }

  #runGateway(program: string, port: number): Promise<GatewayProcess> {
    const urls = this.nodes.map(({ url }) => url).join();
    return startGateway(port, [program, 'redis', '--port', String(port), '--url', urls]);
  }
}
