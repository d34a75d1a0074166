/** Starts the nodes of the campaigns. */
import { readFileSync } from 'node:fs';
import { Agent } from 'node:http';
import { join } from 'node:path';
import { type Flags, NodeProcess } from '../../../support/node-process.ts';
import { LAUNCHER, PROGRAM_DIRECTORY } from '../../../support/program.ts';
import { RIG_TOKEN } from './token.ts';
import type { Workbench } from './workbench.ts';

/** What `bin/shiplog` executes, without its shell and its check of the version of Node. */
export const SHIPLOG: readonly [program: string, ...args: string[]] = [
  process.execPath,
  ...launcherFlags(),
  join(PROGRAM_DIRECTORY, 'lib/cli/main.ts'),
];

export interface SpawnOptions {
  readonly workbench: Workbench;
  readonly environment: NodeJS.ProcessEnv;
  readonly name: string;
  readonly dataDirectory: string;
  readonly port: number;
  readonly followUrl?: string;
  /** Where other nodes reach it, if that is not where it listens. */
  readonly advertiseUrl?: string;
  /** A command that runs the node as its own process, by `exec`. */
  readonly launcher?: readonly string[];
  /** Where clients reach it, if that is not the loopback. */
  readonly host?: string;
}

/** Returns a node that is started, but not ready yet. It stops when this process is gone, however that ends. */
export function spawnNode(options: SpawnOptions): NodeProcess {
  const { workbench, name, dataDirectory, port, host, launcher = [] } = options;
  const node = new NodeProcess({
    name,
    dataDirectory,
    port,
    host,
    flags: flagsOf(options),
    environment: { UV_THREADPOOL_SIZE: '16', MALLOC_ARENA_MAX: '2', ...options.environment },
    agent: new Agent({ keepAlive: true }),
    launcher: [...launcher, ...SHIPLOG.slice(0, -1)],
    logFile: workbench.path(`${name}.log`),
    isStrict: true,
  });
  node.program = SHIPLOG.at(-1)!;
  node.accessToken = RIG_TOKEN;
  workbench.addProcess(node.launch().child);
  return node;
}

function flagsOf({ followUrl, advertiseUrl, host }: SpawnOptions): Flags {
  return {
    'exit-with-parent': true,
    ...(host !== undefined && { host: '0.0.0.0', insecure: true, 'allowed-hosts': host }),
    ...(followUrl !== undefined && { follow: followUrl }),
    ...(advertiseUrl !== undefined && { advertise: advertiseUrl }),
    // Small segments and frequent checkpoints: every round has to cross several of each.
    'segment-bytes': '64KiB',
    'checkpoint-operations': 500,
    // The second decoder folds the log from its beginning: keep all of it.
    'retention-bytes-min': '4GiB',
  };
}

function launcherFlags(): readonly string[] {
  const flags = /^set -- "\$node" (--.*) "\$main" "\$@"$/m.exec(readFileSync(LAUNCHER, 'utf8'))?.[1];
  if (flags === undefined) throw new Error(`${LAUNCHER} does not say how it starts Node`);
  return flags.split(' ');
}
