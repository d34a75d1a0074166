/** The network 10.0.0.0/24, with an operator's workstation and a switch for machines. No packet leaves it. */
import { execFile } from 'node:child_process';
import { mkdirSync, symlinkSync } from 'node:fs';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { PROGRAM_DIRECTORY } from '../../support/program.ts';
import type { NetworkNamespace } from '../../faults/torture/rig/network-namespace.ts';
import type { Workbench } from '../../faults/torture/rig/workbench.ts';

export const WORKSTATION_ADDRESS = '10.0.0.100';
export const BRIDGE = 'switch';

const run = promisify(execFile);

export class Lan {
  readonly workbench: Workbench;
  readonly workstation: NetworkNamespace;
  /** The operator's working directory. Like a checkout, it has `bin/shiplog`. */
  readonly home: string;
  /** The environment of the operator's commands. */
  readonly variables: Record<string, string>;

  /** @param workstation is a namespace that has no network yet. */
  constructor(workbench: Workbench, workstation: NetworkNamespace) {
    this.workbench = workbench;
    this.workstation = workstation;
    this.home = workbench.path('home');
    this.variables = { PATH: process.env['PATH']!, HOME: this.home };

    workstation.run('ip', 'link', 'add', BRIDGE, 'address', macOf(WORKSTATION_ADDRESS), 'type', 'bridge');
    workstation.run('ip', 'address', 'add', `${WORKSTATION_ADDRESS}/24`, 'dev', BRIDGE);
    workstation.run('ip', 'link', 'set', BRIDGE, 'up');
    mkdirSync(this.home);
    symlinkSync(join(PROGRAM_DIRECTORY, 'bin'), join(this.home, 'bin'));
  }

  /** Runs a shell command on the workstation, and returns its output. Rejects if the command fails. */
  async type(command: string): Promise<string> {
    const [program, ...args] = [...this.workstation.launcher, 'sh', '-c', command];
    try {
      return (await run(program, args, { cwd: this.home, env: this.variables })).stdout;
    } catch (error) {
      const { stdout, stderr } = error as { readonly stdout: string; readonly stderr: string };
      throw new Error(`${command} failed:\n${stdout}${stderr}`, { cause: error });
    }
  }
}

/** A machine keeps its hardware address over a restart, because the others have cached it. */
export function macOf(address: string): string {
  return `02:00:00:00:00:${Number(address.split('.')[3]).toString(16).padStart(2, '0')}`;
}
