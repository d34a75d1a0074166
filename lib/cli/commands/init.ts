/** `shiplog init` writes all that the machines of a cluster need, into one folder for each. */
import type { Command } from 'commander';
import type { CommandContext } from '../command-context.ts';
import { setUpCluster } from '../init/init-actions.ts';
import { InitCommand } from '../init/init-command.ts';
import {
  type InitFlags,
  daysOption,
  directoryOption,
  listenOption,
  newClusterOptions,
  restartOptions,
} from '../init/init-options.ts';
import {
  type FolderOf,
  type Subcommand,
  machineSubcommands,
  tokenSubcommands,
} from '../init/init-subcommands.ts';
import { NodeRestart } from '../../tools/installer/node-restart.ts';
import { renewSecret } from '../../tools/installer/renew-secret.ts';

export function addInitCommand(program: Command, context: CommandContext, programDirectory: string): void {
  const creationOptions = [directoryOption(), daysOption(), listenOption(), ...newClusterOptions()];
  const restart = restartOptions();
  const init = new InitCommand(context.terminal);
  program.addCommand(init.copyInheritedSettings(program));
  for (const option of creationOptions) init.addOption(option);
  for (const option of Object.values(restart)) init.addOption(option.hideHelp());

  const folderOf: FolderOf = ({ dir, days, listen }) => ({
    directory: dir,
    programDirectory,
    days,
    listenAddress: listen,
  });
  init
    .summary("generate the installation files for a cluster's machines")
    .usage('[options] <machines...> | <command>')
    .description(
      "Writes a directory for each machine of a new cluster, and one for clients. A machine's " +
        'directory holds its configuration, access tokens, certificate, systemd unit and install.sh. ' +
        'Run the command on a machine that will not be a node. It makes no network connections.',
    )
    .argument('[machines...]', 'the machines, each as [NAME=]HOST[:PORT]; the first one becomes the primary')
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
    .action(async () => {
      const flags = init.opts<InitFlags>();
      const step = [restart.before, restart.after].find((option) => init.isGiven(option));
      if (step !== undefined) {
        init.allowOnly([step, restart.wait], step.long!);
        const node = await NodeRestart.open(context, init.getOptionValue(step.attributeName()) as string);
        return step === restart.before ? node.prepare(flags.wait ?? 0) : node.finish(flags.wait ?? 0);
      }

      init.allowOnly(creationOptions, 'a new cluster');
      return setUpCluster(context, folderOf(flags), init.args, flags);
    });
  addSubcommands(init.commandsGroup('Later, for machines:'), machineSubcommands(context, folderOf));
  addSubcommands(init.commandsGroup('Later, for access tokens:'), tokenSubcommands(context, folderOf));
  addRenewSecretSubcommand(init, context);
  addHelpSubcommand(init);
}

/** The command is hidden, because only the Helm chart runs it. */
function addRenewSecretSubcommand(init: Command, context: CommandContext): void {
  const command = init.command('renew-secret <url>', { hidden: true });
  command.addOption(directoryOption()).addOption(daysOption());
  command.action(async (url: string) => {
    const { dir, days } = command.optsWithGlobals<InitFlags>();
    const until = await renewSecret(context, { url: new URL(url), directory: dir, days });
    context.terminal.success(`the certificate is valid until ${until.toISOString()}`);
  });
}

function addSubcommands(init: Command, subcommands: readonly Subcommand[]): void {
  for (const { name, argument, summary, description, example, furtherHelp, options, run } of subcommands) {
    const command = init.command(name).summary(summary).description(description);
    if (argument !== undefined) command.argument(argument);
    for (const option of [directoryOption(), ...options]) command.addOption(option);
    command.addHelpText('after', `\nExamples:\n  $ shiplog init ${example}`);
    if (furtherHelp !== undefined) command.addHelpText('after', `\n${furtherHelp}`);
    command.action(() => run(command.args, command.optsWithGlobals()));
  }
}

/** Without this command, `init help` would prepare a machine of that name. */
function addHelpSubcommand(init: Command): void {
  init.command('help [command]', { hidden: true }).action((name: string | undefined) => {
    const command = name === undefined ? init : init.commands.find((each) => each.name() === name);
    if (command === undefined) init.error(`error: init has no command ${name}`);
    command.outputHelp();
  });
}
