/**
 * A pair and a gateway of one release. It has no arbiter and no near cache, because both work with leases:
 * on a busy machine, a lease that expires would change the counts.
 */
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { MIB } from '../../../lib/base/limits.ts';
import { startGateway } from '../../redis/gateway-process.ts';
import { Wire } from '../../redis/wire.ts';
import { type NodeProcess, TestCluster, eventually } from '../../support/cluster.ts';
import { freePort } from '../../support/free-port.ts';

export interface Cost {
  /** The gateway's requests to both nodes. */
  readonly requests: number;
  /** The bytes in the primary's write-ahead log. */
  readonly loggedBytes: number;
}

export const GATEWAY_TIMEOUT_MS = 10_000;
const QUOTA_MIB = 16;
const ADMIN_TOKEN = 'admin'.padEnd(32, '0');
const GATEWAY_TOKEN = 'gateway'.padEnd(32, '0');
const TOKENS = `admin ${ADMIN_TOKEN}
replication ${'nodes'.padEnd(32, '0')}
client-write name=gateway prefix=redis/ quota=${QUOTA_MIB}MiB ${GATEWAY_TOKEN}
`;

export class Deployment {
  readonly port: number;
  readonly #cluster: TestCluster;
  readonly #primary: NodeProcess;
  #lastDatabase = 0;

  /** @param resources takes the processes and their files. */
  static async start(program: string, resources: AsyncDisposableStack): Promise<Deployment> {
    const cluster = resources.adopt(await TestCluster.create(), (created) => created.dispose());
    const nodeTokens = join(cluster.directory, 'tokens');
    const gatewayToken = join(cluster.directory, 'gateway.token');
    writeFileSync(nodeTokens, TOKENS);
    writeFileSync(gatewayToken, GATEWAY_TOKEN);

    const flags = { 'ack-default': 'step', 'token-file': nodeTokens };
    const primary = await cluster.start('primary', flags, program);
    const replica = await cluster.start('replica', { ...flags, follow: primary.url }, program);
    for (const node of cluster.nodes) node.accessToken = ADMIN_TOKEN;
    await cluster.inStep();

    const port = await freePort();
    const target = ['--url', `${primary.url},${replica.url}`, '--token-file', gatewayToken];
    const options = ['--port', String(port), '--timeout', `${GATEWAY_TIMEOUT_MS}ms`, '--no-near-cache'];
    // An earlier release would refuse `--no-password`.
    const launcher = ['env', 'SHIPLOG_NO_PASSWORD=true', program];
    resources.use(await startGateway(port, [...launcher, 'redis', ...target, ...options]));
    const deployment = new Deployment(cluster, port);
    await deployment.#untilPrimaryRunsScripts();
    return deployment;
  }

  private constructor(cluster: TestCluster, port: number) {
    this.#cluster = cluster;
    this.#primary = cluster.nodes[0]!;
    this.port = port;
  }

  /** Returns the number of an unused Redis database. */
  newDatabase(): number {
    this.#lastDatabase += 1;
    return this.#lastDatabase;
  }

  async totalCost(): Promise<Cost> {
    const [primary, replica] = await Promise.all(this.#cluster.nodes.map(metricsOf));
    const calls = 'shiplog_token_calls_total{token="gateway"}';
    return { requests: primary!(calls) + replica!(calls), loggedBytes: primary!('shiplog_log_bytes') };
  }

  /** Runs `work` at a full quota. The ballast alone fills it, so no deletion by a workload makes room. */
  async atFullQuota<Result>(work: () => Promise<Result>): Promise<Result> {
    const usedMiB = async (): Promise<number> => (await this.#primary.status()).quotas[0]!.usedBytes / MIB;
    const keys = Array.from({ length: QUOTA_MIB }, (_, index) => `redis/ballast/${index}`);
    for (const key of keys) await this.#primary.set(key, 'b'.repeat(MIB));
    await eventually(async () => (await usedMiB()) > QUOTA_MIB);
    const result = await work();
    for (const key of keys) await this.#primary.delete(key);
    await eventually(async () => (await usedMiB()) < QUOTA_MIB / 2);
    return result;
  }

  /** Kills both nodes, runs `work` once the gateway has declared an outage, and restarts the nodes. */
  async inOutage<Result>(work: () => Promise<Result>): Promise<Result> {
    await Promise.all(this.#cluster.nodes.map((node) => node.kill()));
    await Promise.all([this.#untilRejected('GET', 'read'), this.#untilRejected('SET', 'write', '')]);
    const result = await work();
    await Promise.all(this.#cluster.nodes.map((node) => node.restart()));
    await this.#cluster.inStep();
    return result;
  }

  /** Until the primary's threads have started, the gateway may run scripts itself, with more requests. */
  async #untilPrimaryRunsScripts(): Promise<void> {
    using wire = new Wire(this.port);
    await eventually(async () => {
      await wire.call('EVAL', "return redis.call('INCR', KEYS[1])", '1', 'starts');
      return (await metricsOf(this.#primary))('shiplog_redis_transactions_total') > 0;
    });
  }

  async #untilRejected(...argv: readonly string[]): Promise<void> {
    using wire = new Wire(this.port);
    await eventually(async () => (await wire.call(...argv)).includes('no node serves'));
  }
}

/** Scrapes a node. The lookup throws for a missing series, which would otherwise pass for a cost of zero. */
async function metricsOf(node: NodeProcess): Promise<(series: string) => number> {
  const lines = (await node.request('GET', '/metrics')).body.split('\n');
  return (series) => {
    const line = lines.find((each) => each.startsWith(`${series} `));
    if (line === undefined) throw new Error(`the metrics of the ${node.name} lack ${series}`);
    return Number(line.slice(series.length));
  };
}
