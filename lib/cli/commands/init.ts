/** `shiplog init` writes all that the machines of a cluster need, into one folder for each. */
import { normalize } from 'node:path';
import { type Command, InvalidArgumentError, Option } from 'commander';
import { ShiplogError } from '../../base/errors.ts';
import { SCOPES, type Scope } from '../../protocol/access-token.ts';
import { QUOTA_EXPECTED, parseQuota } from '../../server/config/token-terms.ts';
import { integerIn, parseText } from '../arguments/common-options.ts';
import { momentParser } from '../arguments/moment-argument.ts';
import { CLUSTER_OPTION } from '../archive/archive-access.ts';
import type { CommandContext } from '../command-context.ts';
import { isNetwork } from '../init/allowed-networks.ts';
import { CA_DAYS } from '../init/certificate-authority.ts';
import { ClusterTokens, type TokenRights } from '../init/cluster-tokens.ts';
import {
  type NewClusterFlags,
  addMachines,
  renewCertificates,
  replacePackage,
  restoreCluster,
  setUpCluster,
} from '../init/init-actions.ts';
import { isAddress, parseHost } from '../init/machine.ts';
import { NodeRestart } from '../init/node-restart.ts';
import type { RestoreFlags } from '../init/order-restore.ts';
import { removeMachines } from '../init/remove-machines.ts';

interface InitFlags extends NewClusterFlags, RestoreFlags {
  readonly add?: boolean;
  readonly renew?: boolean;
  readonly dir: string;
  readonly days: number;
  readonly listen?: string;
  readonly remove?: boolean;
  readonly addToken?: string;
  readonly changeToken?: string;
  readonly rotateToken?: readonly string[];
  readonly retireTokens?: boolean;
  readonly revokeToken?: readonly string[];
  readonly scope?: Scope;
  readonly prefix?: readonly string[];
  readonly quota?: number;
  readonly beforeRestart?: string;
  readonly afterRestart?: string;
  readonly wait?: number;
}

type FlagName = keyof InitFlags;

const TOKEN_RIGHTS: readonly FlagName[] = ['scope', 'prefix', 'quota'];
const TOKEN_TASKS: readonly FlagName[] = [
  'addToken',
  'changeToken',
  'rotateToken',
  'retireTokens',
  'revokeToken',
];
const WAIT_S_MAX = 86_400;

/** @param systemdDirectory the program's `config/systemd`. */
export function addInitCommand(program: Command, context: CommandContext, systemdDirectory: string): void {
  const command = program
    .command('init')
    .summary('prepare the machines of a cluster')
    .description(
      'Writes a folder for each machine, with its configuration, access tokens, certificate, systemd unit ' +
        'and install.sh, and one for clients. Run it on a machine that is no node. It needs openssl, ' +
        'and contacts nothing, except the bucket or archive for --restore, and the machines for --retire-tokens.',
    )
    .argument('[machines...]', 'each as [NAME=]HOST[:PORT]; the first founds the cluster')
    .option('--dir <directory>', "the cluster's folder", parseDirectory, 'shiplog-cluster')
    .addOption(new Option('--add', 'add the machines to the cluster in that folder').conflicts('renew'))
    .option('--remove', 'remove the nodes whose names follow from that cluster')
    .option('--renew', 'renew the certificates of all machines, or of those whose names follow')
    .addOption(
      new Option(
        '--restore [moment]',
        "bring a lost cluster back from its archive (default: the archive's last write)",
      )
        .argParser(momentParser(context.environment.clock))
        .conflicts(['add', 'renew']),
    )
    .option(...CLUSTER_OPTION)
    .option('--days <days>', 'how long the certificates are valid', integerIn(1, CA_DAYS), 365)
    .addOption(
      new Option('--listen <address>', 'address to listen on (default: HOST, or 0.0.0.0 if that is a name)')
        .argParser(parseAddress)
        .conflicts('renew'),
    );
  command.optionsGroup('Options for a new cluster:');
  for (const option of newClusterOptions()) command.addOption(option.conflicts(['add', 'renew']));
  command.optionsGroup('Access tokens of an existing cluster:');
  for (const option of [...tokenOptions(), ...scriptOptions()]) command.addOption(option);
  command
    .addHelpText(
      'after',
      `
Examples:
  $ shiplog init 10.0.0.1 10.0.0.2 --witness 10.0.0.3
  $ shiplog init db1.internal db2.internal --bucket 's3://backups/shop?region=eu-west-1'
  $ shiplog init --add 'berlin=[fd00::4]:5000'
  $ shiplog init --remove node1
  $ shiplog init --renew
  $ shiplog init --package shiplog-VERSION-linux-x64.tar.gz
  $ shiplog init --add-token shop --prefix shop/
  $ shiplog init --rotate-token shop replication
  $ shiplog init 10.0.1.1 10.0.1.2 --bucket 's3://backups/shop?region=eu-west-1' --restore

No key is ever overwritten. For a new key, delete the old one from the machine's folder, and renew.`,
    )
    .action(async (machines: readonly string[], flags: InitFlags) => {
      const options = {
        directory: flags.dir,
        systemdDirectory,
        days: flags.days,
        listenAddress: flags.listen,
      };
      checkFlags(command, flags);
      if (flags.beforeRestart !== undefined) {
        await (await NodeRestart.open(context, flags.beforeRestart)).prepare(flags.wait ?? 0);
      } else if (flags.afterRestart !== undefined) {
        await (await NodeRestart.open(context, flags.afterRestart)).finish(flags.wait ?? 0);
      } else if (TOKEN_TASKS.some((task) => task in flags)) {
        await changeTokens(await ClusterTokens.open(context, options), flags);
      } else if (flags.restore !== undefined) await restoreCluster(context, options, machines, flags);
      else if (flags.add === true) await addMachines(context, options, machines);
      else if (flags.remove === true) await removeMachines(context, options, machines);
      else if (flags.renew === true) await renewCertificates(context, options, machines);
      else if (isUpgrade(machines, flags)) await replacePackage(context, options, flags.package!);
      else await setUpCluster(context, options, machines, flags);
    });
}

/** Refuses what the chosen task would ignore. */
function checkFlags(command: Command, flags: InitFlags): void {
  const given = command.options.filter(
    (option) => command.getOptionValueSource(option.attributeName()) === 'cli',
  );
  const isAmong = (option: Option, names: readonly string[]): boolean =>
    names.includes(option.attributeName());
  const refuse = (message: string): never => {
    throw new ShiplogError('bad-flag', message);
  };
  if (flags.cluster !== undefined && flags.restore === undefined) {
    refuse('--cluster names the cluster to restore: add --restore');
  }
  const right = given.find((option) => isAmong(option, TOKEN_RIGHTS));
  if (right !== undefined && (flags.addToken ?? flags.changeToken) === undefined) {
    refuse(`${right.long} needs --add-token or --change-token`);
  }
  const tasks = [...TOKEN_TASKS, 'remove', ...(isUpgrade(command.args, flags) ? ['package'] : [])];
  const task = given.find((option) => isAmong(option, tasks));
  if (task === undefined) return;
  const other = given.find((option) => option !== task && !isAmong(option, ['dir', ...TOKEN_RIGHTS]));
  if (other !== undefined) refuse(`for an existing cluster, ${task.long} cannot be used with ${other.long}`);
  if (isAmong(task, TOKEN_TASKS) && command.args.length > 0) refuse(`${task.long} takes no further argument`);
}

function isUpgrade(machines: readonly string[], flags: InitFlags): boolean {
  return flags.package !== undefined && flags.restore === undefined && machines.length === 0;
}

function changeTokens(tokens: ClusterTokens, flags: InitFlags): Promise<void> {
  const { scope, prefix: prefixes, quota: quotaBytes } = flags;
  const rights: TokenRights = {
    ...(scope !== undefined && { scope }),
    ...(prefixes !== undefined && { prefixes }),
    ...(quotaBytes !== undefined && { quotaBytes }),
  };
  if (flags.addToken !== undefined) return tokens.add(flags.addToken, rights);
  if (flags.changeToken !== undefined) return tokens.change(flags.changeToken, rights);
  if (flags.rotateToken !== undefined) return tokens.rotate(flags.rotateToken);
  if (flags.revokeToken !== undefined) return tokens.revoke(flags.revokeToken);
  return tokens.retire();
}

function tokenOptions(): readonly Option[] {
  return [
    new Option('--add-token <name>', 'make a token with this name'),
    new Option('--change-token <name>', 'give that token other rights, and keep its secret'),
    new Option('--scope <scope>', 'what the token allows (default: client-write)').choices(SCOPES),
    new Option('--prefix <prefix>', 'limit it to keys that begin with this; may be repeated').argParser(
      addPrefix,
    ),
    new Option('--quota <size>', 'let it add no data once its prefixes hold this much').argParser(
      parseQuotaFlag,
    ),
    new Option('--rotate-token <names...>', 'make a successor for each: a name, a scope, or "witness"'),
    new Option('--retire-tokens', 'end the tokens that have a successor'),
    new Option('--revoke-token <names...>', 'end these tokens without a successor'),
  ];
}

/** install.sh passes these on a node's machine. Scripts of other releases do too, so they have to stay as they are. */
function scriptOptions(): readonly Option[] {
  return [
    new Option('--before-restart <config>'),
    new Option('--after-restart <config>'),
    new Option('--wait <seconds>').argParser(integerIn(0, WAIT_S_MAX)),
  ].map((option) => option.hideHelp());
}

function newClusterOptions(): readonly Option[] {
  const arbiterFile = (flags: string, description: string): Option =>
    new Option(flags, description).conflicts('witness');
  return [
    new Option('--bucket <url>', 'use this place in an S3 bucket as arbiter and as archive').conflicts([
      'arbiter',
      'witness',
      'archive',
    ]),
    new Option('--witness <machine>', 'prepare this machine, too, as the arbiter').conflicts('arbiter'),
    new Option('--arbiter <url>', 'etcd, a bucket or an existing witness, for automatic failover'),
    new Option('--archive <url>', 'a bucket or a directory, for undo and restore'),
    new Option(
      '--bucket-credentials-file <file>',
      'AWS credentials file (default: AWS_ACCESS_KEY_ID, else AWS_SHARED_CREDENTIALS_FILE)',
    ),
    new Option('--bucket-ca-file <file>', "CA of the bucket's store (default: AWS_CA_BUNDLE)"),
    arbiterFile('--arbiter-credentials-file <file>', 'USER:PASSWORD for etcd, or the token of a witness'),
    arbiterFile('--arbiter-ca-file <file>', 'CA of etcd or of a witness'),
    arbiterFile('--arbiter-cert-file <file>', 'client certificate for etcd or a witness'),
    arbiterFile('--arbiter-key-file <file>', 'key of that certificate'),
    new Option(
      '--package <file>',
      'the file from `npm run bundle` or `npm pack`; without machines, upgrade the cluster to it',
    ),
    new Option(
      '--alias <host>',
      'another name of all nodes, as behind a load balancer; may be repeated',
    ).argParser(addAlias),
    new Option(
      '--allow <network>',
      'public network that nodes may talk to, or "any"; may be repeated',
    ).argParser(addNetwork),
  ];
}

function parseDirectory(text: string): string {
  if (text === '') throw new InvalidArgumentError('Expected the path of a folder.');
  return normalize(text).replace(/(?<=.)\/$/, '');
}

function parseAddress(text: string): string {
  const address = isAddress(text) ? parseHost(text) : undefined;
  if (address === undefined) throw new InvalidArgumentError('Expected an IP address, such as 0.0.0.0 or ::.');
  return address;
}

function addAlias(text: string, earlier: readonly string[] = []): readonly string[] {
  const host = parseHost(text);
  if (host === undefined) throw new InvalidArgumentError('Expected a name or an address, without a port.');
  return [...earlier, host];
}

function addPrefix(text: string, earlier: readonly string[] = []): readonly string[] {
  return [...earlier, parseText(text)];
}

function parseQuotaFlag(text: string): number {
  const bytes = parseQuota(text);
  if (bytes === undefined) throw new InvalidArgumentError(`Expected ${QUOTA_EXPECTED}.`);
  return bytes;
}

function addNetwork(text: string, earlier: readonly string[] = []): readonly string[] {
  if (!isNetwork(text)) throw new InvalidArgumentError('Expected a network like 203.0.113.0/24, or "any".');
  return [...earlier, text];
}
