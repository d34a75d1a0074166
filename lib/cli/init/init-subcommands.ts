/** Defines the subcommands of `shiplog init`, which work on a cluster that it has prepared before. */
import { Option } from 'commander';
import { MOMENT_HELP, momentParser } from '../arguments/moment-argument.ts';
import type { CommandContext } from '../command-context.ts';
import type { FolderOptions } from '../../tools/installer/cluster-folder.ts';
import { addArchiveKey, retireArchiveKeys } from './archive-key-actions.ts';
import { ClusterTokens, type TokenRights } from './cluster-tokens.ts';
import { addMachines, renewCertificates, replacePackage, restoreCluster } from './init-actions.ts';
import {
  type InitFlags,
  aliasOption,
  clusterOption,
  daysOption,
  listenOption,
  manualFailoverOption,
  newClusterOptions,
  rightsOptions,
} from './init-options.ts';
import { removeMachines } from './remove-machines.ts';

export interface Subcommand {
  readonly name: string;
  readonly argument?: string;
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
  const at = new Option('--at <moment>', "the moment to restore (default: the archive's last write)");
  return [
    {
      name: 'add',
      argument: '<machines...>',
      summary: 'add nodes',
      description:
        'Writes an installation directory for each new node. Write each machine as [NAME=]HOST[:PORT].',
      example: "add 10.0.0.3 'berlin=[fd00::4]:5000'",
      options: [
        daysOption(),
        listenOption(),
        manualFailoverOption(),
        new Option('--read-replica', 'add read replicas, which delay no write and never take over'),
      ],
      run: (machines, flags) => addMachines(context, folderOf(flags), machines, flags),
    },
    {
      name: 'remove',
      argument: '<names...>',
      summary: 'remove nodes',
      description:
        'Removes nodes from the generated files, and prints the steps that remove them from the ' +
        'running cluster.',
      example: 'remove node1',
      options: [],
      run: (names, flags) => removeMachines(context, folderOf(flags), names),
    },
    {
      name: 'renew',
      argument: '[names...]',
      summary: 'renew certificates',
      description:
        'Renews the certificates of the named machines, or of all machines if you name none. To get ' +
        "a new private key as well, first delete the old key from the machine's directory.",
      example: 'renew --days 90',
      options: [daysOption(), aliasOption()],
      run: (names, flags) => renewCertificates(context, folderOf(flags), names, flags.alias ?? []),
    },
    {
      name: 'upgrade',
      argument: '[packages...]',
      summary: 'prepare an upgrade',
      description:
        "Copies a new bundle or npm package into every machine's directory, by default the bundle that this " +
        'command runs from. If the machines have different processors, name a bundle for each.',
      example: 'upgrade shiplog-VERSION-linux-x64.tar.gz',
      options: [],
      run: (packages, flags) => replacePackage(context, folderOf(flags), packages),
    },
    {
      name: 'restore',
      argument: '[machines...]',
      summary: 'restore a lost cluster from its archive',
      description:
        'Reads the archive, and writes installation directories for a cluster whose first node ' +
        "restores that archive. If you still have the old cluster's generated files, pass only the " +
        'machines and flags that change.',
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
          restore: flags.at ?? true,
        }),
    },
    {
      name: 'add-archive-key',
      summary: 'encrypt the archive, or change its key',
      description:
        'Creates a key that encrypts the archive from now on. The primary also encrypts the existing objects with ' +
        'it. Older keys stay valid until you run `shiplog init retire-archive-keys`.',
      example: 'add-archive-key',
      options: [],
      run: (_, flags) => addArchiveKey(context, folderOf(flags)),
    },
    {
      name: 'retire-archive-keys',
      summary: "remove the archive's old keys",
      description:
        'Removes all but the newest key from the nodes, and their permission to read plain objects. The command asks ' +
        'the primary first, and refuses while the archive needs any of them.',
      example: 'retire-archive-keys',
      options: [new Option('--force', 'retire the old keys without asking the primary')],
      run: (_, flags) => retireArchiveKeys(context, folderOf(flags), flags.force === true),
    },
  ];
}

export function tokenSubcommands(context: CommandContext, folderOf: FolderOf): readonly Subcommand[] {
  const openTokens = (flags: InitFlags) => ClusterTokens.open(context, folderOf(flags));
  return [
    {
      name: 'add-token',
      argument: '<name>',
      summary: 'create an access token',
      description: 'Creates an access token with this name, and writes it to tokens.d/NAME.token.',
      example: 'add-token shop --prefix shop/',
      options: rightsOptions(),
      run: async ([name], flags) => (await openTokens(flags)).add(name!, rightsOf(flags)),
    },
    {
      name: 'change-token',
      argument: '<name>',
      summary: "change a token's permissions",
      description:
        "Changes the permissions that you pass as flags. The token's secret and its other " +
        'permissions stay the same.',
      example: 'change-token shop --quota 20GiB',
      options: rightsOptions(),
      run: async ([name], flags) => (await openTokens(flags)).change(name!, rightsOf(flags)),
    },
    {
      name: 'rotate-token',
      argument: '<names...>',
      summary: 'create replacements for tokens',
      description:
        'Creates a replacement for each token that you select by its name, by its scope, or with ' +
        '"witness". The old and the new token are both valid until you run `shiplog init ' +
        'retire-tokens`.',
      example: 'rotate-token shop replication',
      options: [],
      run: async (names, flags) => (await openTokens(flags)).rotate(names),
    },
    {
      name: 'retire-tokens',
      summary: 'remove the old tokens after a rotation',
      description:
        'Removes the old tokens that rotate-token has replaced. The command queries the machines ' +
        'first. It refuses if a machine lacks a new token, or if a client has used an old token in ' +
        'the last minute.',
      example: 'retire-tokens',
      options: [new Option('--force', 'retire the old tokens even if programs still use them')],
      run: async (_, flags) => (await openTokens(flags)).retire(flags.force === true ? 'warn' : 'refuse'),
    },
    {
      name: 'revoke-token',
      argument: '<names...>',
      summary: 'remove tokens without replacing them',
      description: 'Removes all tokens with these names, even if programs still use them.',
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
