import { globalAgent } from 'node:http';
import { freePort } from './free-port.ts';
import { NodeProcess } from './node-process.ts';

export interface LoneNodeOptions {
  readonly dataDirectory: string;
  /** The default is the program that all tests start. */
  readonly program?: string;
  readonly flags?: readonly string[];
  /** The default is a free port. */
  readonly port?: number;
  /** The node gets these environment variables beside those of this process. */
  readonly variables?: Readonly<Record<string, string>>;
}

/** Starts a node that belongs to no `TestCluster`, and waits until it is ready. The caller has to end it. */
export async function startLoneNode(options: LoneNodeOptions): Promise<NodeProcess> {
  const node = new NodeProcess({
    dataDirectory: options.dataDirectory,
    port: options.port ?? (await freePort()),
    flags: {},
    words: options.flags ?? [],
    environment: { ...process.env, ...options.variables },
    agent: globalAgent,
  });
  node.program = options.program ?? node.program;
  try {
    await node.restart();
  } catch (error) {
    await node.kill();
    throw error;
  }
  return node;
}
