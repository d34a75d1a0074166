/** `shiplog init` writes all that the machines of a cluster need, into one folder for each. */
import type { Command } from 'commander';
import type { CommandContext } from '../command-context.ts';
import { InitCommand } from '../init/init-command.ts';
import {
  clusterOption,
  daysOption,
  directoryOption,
  listenOption,
  newClusterOptions,
  rightsOptions,
  scriptOptions,
  taskOptions,
} from '../init/init-options.ts';
import { addMachineCommands, addTokenCommands } from '../init/init-subcommands.ts';
import { type InitFlags, checkFlags, runTask } from '../init/init-task.ts';

/** @param systemdDirectory the program's `config/systemd`. */
export function addInitCommand(program: Command, context: CommandContext, systemdDirectory: string): void {
  const { clock } = context.environment;
  const creationOptions = [
    directoryOption(),
    daysOption(),
    listenOption().conflicts('renew'),
    ...newClusterOptions().map((option) => option.conflicts(['add', 'renew'])),
  ];
  const tasks = taskOptions(clock);
  const init = new InitCommand(context.terminal, [...creationOptions, ...tasks]);
  program.addCommand(init.copyInheritedSettings(program));
  for (const option of creationOptions) init.addOption(option);
  for (const option of [...tasks, clusterOption(), ...rightsOptions(), ...scriptOptions()]) {
    init.addOption(option.hideHelp());
  }

  const run = (flags: Partial<InitFlags>, machines: readonly string[] = []): Promise<void> =>
    runTask(context, systemdDirectory, machines, { ...init.opts<InitFlags>(), ...flags });
  init
    .summary('prepare the machines of a cluster')
    .usage('[options] <machines...> | <command>')
    .description(
      'Writes a folder for each machine of a new cluster, with its configuration, access tokens, certificate, ' +
        'systemd unit and install.sh, and one for clients. Run it on a machine that is no node. ' +
        'It needs openssl, and contacts nothing.',
    )
    .argument('[machines...]', 'each as [NAME=]HOST[:PORT]; the first creates the cluster')
    .configureHelp({ subcommandTerm: (command) => command.name() })
    .addHelpText(
      'after',
      `
Examples:
  $ shiplog init 10.0.0.1 10.0.0.2 --witness 10.0.0.3
  $ shiplog init db1.internal db2.internal --bucket 's3://backups/shop?region=eu-west-1'
  $ shiplog init add-token --help

If the first host has the name of a command, write it as node1=HOST.`,
    )
    .action(() => {
      checkFlags(init.givenOptions, init.machines, init.opts());
      return run({}, init.machines);
    });
  addMachineCommands(init.commandsGroup('Later, for machines:'), run, clock);
  addTokenCommands(init.commandsGroup('Later, for access tokens:'), run);
}
