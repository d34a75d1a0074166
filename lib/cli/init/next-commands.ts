/** Builds the shell commands that `shiplog init` suggests. */
import { join } from 'node:path';
import { IS_CHECKOUT } from '../../base/installation.ts';
import type { CommandContext } from '../command-context.ts';
import { commandLine, flagsOf } from '../../env/observe/command-line.ts';
import { type ClusterDescription, machinesOf } from '../../tools/installer/cluster-description.ts';
import { type Machine, bracketed, urlOfMachine } from '../../tools/installer/machine.ts';

const PROGRAM = IS_CHECKOUT ? 'bin/shiplog' : 'shiplog';

/** Suggests installing all machines of a new or restored cluster, which is not ready at once. */
export function suggestInstallingAll(
  context: CommandContext,
  directory: string,
  cluster: ClusterDescription,
): void {
  suggestInstalling(context, directory, cluster, machinesOf(cluster).toReversed());
  context.terminal.note(
    '\nThe cluster takes a moment to start. If status shows pending checks, run it again.',
  );
}

export function suggestInstalling(
  { terminal }: CommandContext,
  directory: string,
  cluster: ClusterDescription,
  machines: readonly Machine[],
  installFlags: readonly string[] = [],
): void {
  const commands = machines.flatMap((machine) => installCommands(directory, machine, installFlags));
  const status = adminCommand(directory, ['status', urlOfMachine(cluster.nodes[0]!)]);
  terminal.note('\nNext:');
  for (const command of [...commands, status]) terminal.write(`${command}\n`);
}

/** Returns a command that uses the admin token and the CA in the cluster's folder. */
export function adminCommand(directory: string, words: readonly string[]): string {
  return commandLine(
    [PROGRAM, ...words],
    flagsOf({ tokenFile: join(directory, 'admin.token'), caFile: join(directory, 'ca.pem') }),
  );
}

export function initCommand(directory: string, subcommand: string): string {
  return commandLine([PROGRAM, 'init', subcommand], { dir: directory });
}

/** Returns the commands that copy a machine's folder to that machine, and install it there. */
function installCommands(
  directory: string,
  { name, host }: Machine,
  flags: readonly string[],
): readonly string[] {
  const folder = join(directory, name);
  // scp would read a relative path with a colon as a host, and one with a leading dash as a flag.
  const source = /^-|^[^/]*:/.test(folder) ? `./${folder}` : folder;
  return [
    commandLine(['scp', '-r', source, `root@${bracketed(host)}:`], {}),
    commandLine(['ssh', `root@${host}`, 'sh', `${name}/install.sh`, ...flags], {}),
  ];
}
