/** Builds the shell commands that `shiplog init` suggests. */
import { join } from 'node:path';
import { IS_CHECKOUT } from '../../base/installation.ts';
import { commandLine, flagsOf } from '../terminal/command-line.ts';
import type { ClusterDescription } from './cluster-description.ts';
import { type Machine, bracketed, urlOfMachine } from './machine.ts';

/** Returns the commands that copy a machine's folder to that machine, and install it there. */
export function installCommands(directory: string, { name, host }: Machine): readonly string[] {
  const folder = join(directory, name);
  // scp would read a relative path with a colon as a host, and one with a leading dash as a flag.
  const source = /^-|^[^/]*:/.test(folder) ? `./${folder}` : folder;
  return [
    commandLine(['scp', '-r', source, `root@${bracketed(host)}:`], {}),
    commandLine(['ssh', `root@${host}`, 'sh', `${name}/install.sh`], {}),
  ];
}

export function statusCommand(directory: string, { nodes }: ClusterDescription): string {
  return commandLine(
    [IS_CHECKOUT ? 'bin/shiplog' : 'shiplog', 'status', urlOfMachine(nodes[0]!)],
    flagsOf({ tokenFile: join(directory, 'admin.token'), caFile: join(directory, 'ca.pem') }),
  );
}
