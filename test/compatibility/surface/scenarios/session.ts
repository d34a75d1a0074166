import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import type { NodeStatus } from '../../../../lib/protocol/status-document.ts';
import { freePort } from '../../../support/free-port.ts';
import type { NodeProcess } from '../../../support/node-process.ts';
import { startLoneNode } from '../../../support/start-lone-node.ts';
import type { Checkout } from '../checkout.ts';
import { createCommandLine } from '../command-line.ts';
import { jsonFacts } from '../facts/json-facts.ts';
import { metricFacts } from '../facts/metric-facts.ts';

/** Runs the nodes and commands of a checkout, and collects the facts of their output. */
export class Session implements AsyncDisposable {
  readonly json: string[] = [];
  readonly metrics: string[] = [];
  readonly #checkout: Checkout;
  readonly #commandFacts: ReadonlySet<string>;
  readonly #directory = mkdtempSync(join(tmpdir(), 'shiplog-surface-'));
  readonly #ports = new Map<string, number>();
  readonly #nodes: Promise<NodeProcess>[] = [];

  constructor(checkout: Checkout, commandFacts: readonly string[]) {
    this.#checkout = checkout;
    this.#commandFacts = new Set(commandFacts);
  }

  /** Says whether the checkout has a command or a flag, such as `serve --archive`. */
  offers(words: string): boolean {
    return this.#commandFacts.has(`shiplog ${words}`);
  }

  path(name: string): string {
    return join(this.#directory, name);
  }

  /** Starts a node. A node that starts again under the same name keeps its data and its port. */
  async start(name: string, ...flags: string[]): Promise<NodeProcess> {
    const port = this.#ports.get(name) ?? (await freePort());
    this.#ports.set(name, port);
    const node = startLoneNode({
      program: this.#checkout.launcher,
      dataDirectory: this.path(name),
      flags: ['--name', name, '--segment-bytes', '64KiB', ...flags],
      port,
    });
    this.#nodes.push(node);
    return node;
  }

  async until(node: NodeProcess, condition: (status: NodeStatus) => boolean): Promise<void> {
    await node.until('reach the status', () => node.status().then(condition, () => false), 30_000, 250);
  }

  /**
   * Runs a command with `--json`, unless the checkout lacks it.
   * @param command Names the facts. It may end with a flag that changes the output, as in `keys --count`.
   */
  async run(command: string, ...args: string[]): Promise<void> {
    if (!this.offers(command)) return;
    const words = command.split(' ');
    const { program, context } = await createCommandLine(this.#checkout, words[0]);
    // A watch runs until it gets a signal.
    const interrupter = setInterval(() => {
      if (command.includes('watch') && context.said.stdout !== '') context.signal();
    }, 20);
    try {
      await program.parseAsync([...words, ...args, '--json'], { from: 'user' });
      if (context.said.stdout === '') throw new Error('it printed nothing');
    } catch (cause) {
      throw new Error(`shiplog ${command} ${args.join(' ')} --json failed\n${context.said.stderr}`, {
        cause,
      });
    } finally {
      clearInterval(interrupter);
      await context.environment.transport.close();
    }
    this.json.push(...jsonFacts(command, context.said.stdout));
  }

  async scrape(node: NodeProcess): Promise<void> {
    const response = await fetch(`${node.url}/metrics`);
    this.metrics.push(...metricFacts(await response.text()));
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await Promise.allSettled(this.#nodes.map(async (node) => (await node).kill()));
    rmSync(this.#directory, { recursive: true, force: true });
  }
}
