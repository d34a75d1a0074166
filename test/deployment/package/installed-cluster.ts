import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { expect } from 'chai';

import { CLUSTER_PORTS, freePort } from '../../support/free-port.ts';

export interface InstalledClusterOptions {
  /** The path of the command `shiplog`. */
  readonly launcher: string;
  readonly cwd: string;
  readonly environment: NodeJS.ProcessEnv;
  readonly flags?: readonly string[];
}

/** Starts `shiplog cluster`, calls `use` with the nodes' URLs and the command's output, and stops it. */
export async function withCluster(
  { launcher, cwd, environment, flags = [] }: InstalledClusterOptions,
  use: (primary: string, replica: string, said: string) => Promise<void>,
): Promise<void> {
  const port = await freePort(CLUSTER_PORTS);
  const command = [launcher, 'cluster', '--port', String(port), ...flags];
  // One pipe keeps the order of both streams. With two, "are ready" can arrive before the table of nodes.
  const cluster = spawn('/bin/sh', ['-c', 'exec "$@" 2>&1', 'sh', ...command], {
    cwd,
    env: environment,
    stdio: ['ignore', 'pipe', 'inherit'],
  });
  const exited = once(cluster, 'exit');
  try {
    let said = '';
    const ready = new Promise<void>((resolve) => {
      cluster.stdout.on('data', (data: Buffer) => {
        said += data.toString();
        if (said.includes('are ready')) resolve();
      });
    });
    await Promise.race([ready, exited]);
    expect(cluster.exitCode, said).to.equal(null);
    await use(`http://127.0.0.1:${port}`, `http://127.0.0.1:${port + CLUSTER_PORTS[1]!}`, said);
  } finally {
    cluster.kill('SIGTERM');
    await exited;
  }
}
