/** Defines the subcommands of `shiplog init`, which work on a cluster that it has prepared before. */
import { type Command, Option } from 'commander';
import type { Clock } from '../../env/time/clock.ts';
import { MOMENT_HELP, type MomentArgument, momentParser } from '../arguments/moment-argument.ts';
import {
  clusterOption,
  daysOption,
  directoryOption,
  listenOption,
  newClusterOptions,
  rightsOptions,
} from './init-options.ts';
import type { InitFlags } from './init-task.ts';

/** Runs a task, with the options on the command line and these further flags. */
type Run = (flags: Partial<InitFlags>, machines?: readonly string[]) => Promise<void>;

interface Subcommand {
  readonly summary: string;
  readonly description: string;
  readonly example: string;
  readonly options?: readonly Option[];
}

export function addMachineCommands(init: Command, run: Run, clock: Clock): void {
  addSubcommand(init, 'add <machines...>', {
    summary: 'add nodes',
    description: 'Writes a folder for each new node. A machine is [NAME=]HOST[:PORT].',
    example: "add 10.0.0.3 'berlin=[fd00::4]:5000'",
    options: [daysOption(), listenOption()],
  }).action((machines: string[]) => run({ add: true }, machines));

  addSubcommand(init, 'remove <names...>', {
    summary: 'remove nodes',
    description: 'Takes nodes out of the folder, and prints the steps by which the cluster lets them go.',
    example: 'remove node1',
  }).action((names: string[]) => run({ remove: true }, names));

  addSubcommand(init, 'renew [names...]', {
    summary: 'renew certificates',
    description:
      'Renews the certificates of the named machines, or of all. ' +
      "For a new key, first delete the old one from the machine's folder.",
    example: 'renew --days 90',
    options: [daysOption()],
  }).action((names: string[]) => run({ renew: true }, names));

  addSubcommand(init, 'upgrade <package>', {
    summary: 'prepare an upgrade',
    description: 'Puts the file from `npm run bundle` or `npm pack` into all folders.',
    example: 'upgrade shiplog-VERSION-linux-x64.tar.gz',
  }).action((file: string) => run({ package: file }));

  const at = new Option('--at <moment>', "what to restore (default: the archive's last write)");
  addSubcommand(init, 'restore [machines...]', {
    summary: 'bring a lost cluster back',
    description:
      'Looks into the archive, and writes folders whose first node restores it. ' +
      "If the cluster's folder still exists, name only what changes.",
    example: "restore 10.0.1.1 10.0.1.2 --bucket 's3://backups/shop?region=eu-west-1'",
    options: [
      at.argParser(momentParser(clock)),
      clusterOption(),
      daysOption(),
      listenOption(),
      ...newClusterOptions(),
    ],
  })
    .addHelpText('after', `\n${MOMENT_HELP}`)
    .action((machines: string[], flags: { at?: MomentArgument }) =>
      run({ restore: flags.at ?? true }, machines),
    );
}

export function addTokenCommands(init: Command, run: Run): void {
  addSubcommand(init, 'add-token <name>', {
    summary: 'make a token',
    description: 'Makes a token with this name, and writes it to tokens.d/NAME.token.',
    example: 'add-token shop --prefix shop/',
    options: rightsOptions(),
  }).action((name: string) => run({ addToken: name }));

  addSubcommand(init, 'change-token <name>', {
    summary: 'give a token other rights',
    description: 'Replaces the rights that you name. The others stay, and so does the secret.',
    example: 'change-token shop --quota 20GiB',
    options: rightsOptions(),
  }).action((name: string) => run({ changeToken: name }));

  addSubcommand(init, 'rotate-token <names...>', {
    summary: 'make successors for tokens',
    description:
      'Makes a successor for each token: a name, a scope, or "witness". Both are valid until retire-tokens.',
    example: 'rotate-token shop replication',
  }).action((names: string[]) => run({ rotateToken: names }));

  addSubcommand(init, 'retire-tokens', {
    summary: 'end the tokens that have a successor',
    description:
      'Ends the tokens that have a successor. It asks the machines, and refuses if one lacks a new token, ' +
      'or has seen an old one in the last minute.',
    example: 'retire-tokens',
    options: [new Option('--force', 'end them even if programs still use them')],
  }).action(({ force }: { force?: true }) =>
    run({ retireTokens: true, whenInUse: force ? 'warn' : 'refuse' }),
  );

  addSubcommand(init, 'revoke-token <names...>', {
    summary: 'end tokens without a successor',
    description: 'Ends all tokens with these names, even if programs use them.',
    example: 'revoke-token shop',
  }).action((names: string[]) => run({ revokeToken: names }));
}

function addSubcommand(
  init: Command,
  usage: string,
  { summary, description, example, options = [] }: Subcommand,
): Command {
  const command = init.command(usage).summary(summary).description(description);
  for (const option of [directoryOption(), ...options]) command.addOption(option);
  return command.addHelpText('after', `\nExamples:\n  $ shiplog init ${example}`);
}
