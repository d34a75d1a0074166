/** Defines the subcommands of `shiplog init`, which work on a cluster that it has prepared before. */
import { Option } from 'commander';
import { MOMENT_HELP, momentParser } from '../arguments/moment-argument.ts';
import type { CommandContext } from '../command-context.ts';
import type { FolderOptions } from './cluster-folder.ts';
import { ClusterTokens, type TokenRights } from './cluster-tokens.ts';
import { addMachines, renewCertificates, replacePackage, restoreCluster } from './init-actions.ts';
import {
  type InitFlags,
  aliasOption,
  clusterOption,
  daysOption,
  listenOption,
  newClusterOptions,
  rightsOptions,
} from './init-options.ts';
import { removeMachines } from './remove-machines.ts';

export interface Subcommand {
  readonly name: string;
  readonly argument?: string;
  readonly takesMachines?: boolean;
  readonly summary: string;
  readonly description: string;
  readonly example: string;
  readonly furtherHelp?: string;
  /** The subcommand takes these options and `--dir`, and refuses all others. */
  readonly options: readonly Option[];
  readonly run: (args: readonly string[], flags: InitFlags) => Promise<void>;
}

export type FolderOf = (flags: InitFlags) => FolderOptions;

export function machineSubcommands(context: CommandContext, folderOf: FolderOf): readonly Subcommand[] {
  const at = new Option('--at <moment>', "what to restore (default: the archive's last write)");
  return [
    {
      name: 'add',
      argument: '<machines...>',
      takesMachines: true,
      summary: 'add nodes',
      description: 'Writes a folder for each new node. A machine is [NAME=]HOST[:PORT].',
      example: "add 10.0.0.3 'berlin=[fd00::4]:5000'",
      options: [daysOption(), listenOption()],
      run: (machines, flags) => addMachines(context, folderOf(flags), machines),
    },
    {
      name: 'remove',
      argument: '<names...>',
      takesMachines: true,
      summary: 'remove nodes',
      description: 'Takes nodes out of the folder, and prints the steps by which the cluster lets them go.',
      example: 'remove node1',
      options: [],
      run: (names, flags) => removeMachines(context, folderOf(flags), names),
    },
    {
      name: 'renew',
      argument: '[names...]',
      takesMachines: true,
      summary: 'renew certificates',
      description:
        'Renews the certificates of the named machines, or of all. ' +
        "For a new key, first delete the old one from the machine's folder.",
      example: 'renew --days 90',
      options: [daysOption(), aliasOption()],
      run: (names, flags) => renewCertificates(context, folderOf(flags), names, flags.alias ?? []),
    },
    {
      name: 'upgrade',
      argument: '<package>',
      summary: 'prepare an upgrade',
      description: 'Puts the file from `npm run bundle` or `npm pack` into all folders.',
      example: 'upgrade shiplog-VERSION-linux-x64.tar.gz',
      options: [],
      run: ([file], flags) => replacePackage(context, folderOf(flags), file!),
    },
    {
      name: 'restore',
      argument: '[machines...]',
      takesMachines: true,
      summary: 'bring a lost cluster back',
      description:
        'Looks into the archive, and writes folders whose first node restores it. ' +
        "If the cluster's folder still exists, name only what changes.",
      example: "restore 10.0.1.1 10.0.1.2 --bucket 's3://backups/shop?region=eu-west-1'",
      furtherHelp: MOMENT_HELP,
      options: [
        at.argParser(momentParser(context.environment.clock)),
        clusterOption(),
        daysOption(),
        listenOption(),
        ...newClusterOptions(),
      ],
      run: (machines, flags) =>
        restoreCluster(context, folderOf(flags), machines, {
          ...flags,
          restore: flags.at ?? flags.restore ?? true,
        }),
    },
  ];
}

export function tokenSubcommands(context: CommandContext, folderOf: FolderOf): readonly Subcommand[] {
  const openTokens = (flags: InitFlags) => ClusterTokens.open(context, folderOf(flags));
  return [
    {
      name: 'add-token',
      argument: '<name>',
      summary: 'make a token',
      description: 'Makes a token with this name, and writes it to tokens.d/NAME.token.',
      example: 'add-token shop --prefix shop/',
      options: rightsOptions(),
      run: async ([name], flags) => (await openTokens(flags)).add(name!, rightsOf(flags)),
    },
    {
      name: 'change-token',
      argument: '<name>',
      summary: 'give a token other rights',
      description: 'Replaces the rights that you name. The others stay, and so does the secret.',
      example: 'change-token shop --quota 20GiB',
      options: rightsOptions(),
      run: async ([name], flags) => (await openTokens(flags)).change(name!, rightsOf(flags)),
    },
    {
      name: 'rotate-token',
      argument: '<names...>',
      summary: 'make successors for tokens',
      description:
        'Makes a successor for each token: a name, a scope, or "witness". Both are valid until retire-tokens.',
      example: 'rotate-token shop replication',
      options: [],
      run: async (names, flags) => (await openTokens(flags)).rotate(names),
    },
    {
      name: 'retire-tokens',
      summary: 'end the tokens that have a successor',
      description:
        'Ends the tokens that have a successor. It asks the machines, and refuses if one lacks a new token, ' +
        'or has seen an old one in the last minute.',
      example: 'retire-tokens',
      options: [new Option('--force', 'end them even if programs still use them')],
      run: async (_, flags) => (await openTokens(flags)).retire(flags.force === true ? 'warn' : 'refuse'),
    },
    {
      name: 'revoke-token',
      argument: '<names...>',
      summary: 'end tokens without a successor',
      description: 'Ends all tokens with these names, even if programs use them.',
      example: 'revoke-token shop',
      options: [],
      run: async (names, flags) => (await openTokens(flags)).revoke(names),
    },
  ];
}

function rightsOf({ scope, prefix: prefixes, quota: quotaBytes }: InitFlags): TokenRights {
  return {
    ...(scope !== undefined && { scope }),
    ...(prefixes !== undefined && { prefixes }),
    ...(quotaBytes !== undefined && { quotaBytes }),
  };
}
