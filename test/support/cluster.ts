/**
 * Real nodes: `bin/shiplog serve` processes on free ports of the loopback, with data directories of
 * their own below one temporary directory. Only processes started here are ever ended.
 */
import { once } from 'node:events';
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { freePort } from './free-port.ts';
import { type Flags, NodeProcess } from './node-process.ts';
import { LAUNCHER } from './program.ts';
import http from 'node:http';
import https from 'node:https';

export type { Answer, Flags, NodeProcess } from './node-process.ts';

export class TestCluster {
  readonly directory: string;
  readonly nodes: NodeProcess[] = [];
  /** For nodes that speak HTTPS: the CA of their certificates, and what is shown to them. */
  tls: https.AgentOptions = {};
  readonly #agents: http.Agent[] = [];

  static async create(): Promise<TestCluster> {
    return new TestCluster(await mkdtemp(join(tmpdir(), 'shiplog-cluster-')));
  }

  private constructor(directory: string) {
    this.directory = directory;
  }

  /** A node that is ready to answer. Flags are those of `shiplog serve`. */
  async start(name: string, flags: Flags = {}, program = LAUNCHER): Promise<NodeProcess> {
    const node = await this.spawn(name, flags, program);
    await node.ready();
    return node;
  }

  /** A primary and its replica, in step. */
  async startPair(flags: Flags = {}): Promise<readonly [primary: NodeProcess, replica: NodeProcess]> {
    const primary = await this.start('primary', { 'ack-default': 'step', ...flags });
    const replica = await this.start('replica', { 'ack-default': 'step', follow: primary.url, ...flags });
    await this.inStep();
    return [primary, replica];
  }

  /** Resolves when all nodes are in step. */
  async inStep(): Promise<void> {
    for (const node of this.nodes) {
      await eventually(async () => (await node.request('GET', '/readyz?step')).status === 200);
    }
  }

  /** A node whose process was started, and no more. */
  async spawn(name: string, flags: Flags = {}, program = LAUNCHER): Promise<NodeProcess> {
    const options = { keepAlive: true, maxSockets: 64 };
    const agent =
      'cert-file' in flags ? new https.Agent({ ...options, ...this.tls }) : new http.Agent(options);
    this.#agents.push(agent);
    const node = new NodeProcess({
      name,
      dataDirectory: join(this.directory, name),
      port: await freePort(),
      flags: { 'log-format': 'json', ...flags },
      environment: Object.fromEntries(
        Object.entries(process.env).filter(([key]) => !key.startsWith('SHIPLOG_')),
      ),
      agent,
    });
    node.program = program;
    this.nodes.push(node);
    node.launch();
    return node;
  }

  /** Ends what still runs, the hard way, and removes everything. */
  async dispose(): Promise<void> {
    for (const agent of this.#agents) agent.destroy();
    if (process.env['NODE_V8_COVERAGE']) {
      // A killed process writes no coverage, so the nodes first get a few seconds to stop.
      const stopped = Promise.allSettled(this.nodes.map((node) => node.stop()));
      await Promise.race([stopped, once(AbortSignal.timeout(5_000), 'abort')]);
    }
    await Promise.all(this.nodes.map((node) => node.kill()));
    await rm(this.directory, { recursive: true, force: true });
  }
}

export function lsnOf(position: string): number {
  return Number(position.split('-')[1]);
}

/**
 * Asks again and again.
 * @throws Error after `withinMs`; what the condition throws ends it at once.
 */
export async function eventually(
  condition: () => Promise<boolean> | boolean,
  withinMs = 30_000,
): Promise<void> {
  const endMs = performance.now() + withinMs;
  while (!(await condition())) {
    if (performance.now() > endMs) {
      throw new Error(`did not become true within ${withinMs} ms: ${condition.toString()}`);
    }
    await pause(20);
  }
}

export function pause(ms: number): Promise<void> {
  return new Promise((resolve) => setTimeout(resolve, ms));
}
