/** Defines the options of `shiplog init`. Each call makes new ones, because several commands share them. */
import { normalize } from 'node:path';
import { InvalidArgumentError, Option } from 'commander';
import { directoryParser } from '../arguments/directory-argument.ts';
import { SCOPES, type Scope } from '../../protocol/access-token.ts';
import { CLUSTER_OPTION } from '../archive/archive-access.ts';
import { integerIn, parseText, quotaOption } from '../arguments/common-options.ts';
import { evictOption } from '../arguments/evict-option.ts';
import type { MomentArgument } from '../arguments/moment-argument.ts';
import { isNetwork } from '../../tools/installer/allowed-networks.ts';
import { CA_DAYS } from '../../tools/installer/certificate-authority.ts';
import type { NewClusterFlags } from './init-actions.ts';
import { isAddress, parseHost } from '../../tools/installer/machine.ts';
import type { RestoreFlags } from './order-restore.ts';

export interface InitFlags extends NewClusterFlags, RestoreFlags {
  readonly dir: string;
  readonly days: number;
  readonly listen?: string;
  readonly at?: MomentArgument;
  readonly force?: boolean;
  readonly readReplica?: boolean;
  readonly scope?: Scope;
  readonly prefix?: readonly string[];
  readonly quota?: number;
  readonly wait?: number;
}

const WAIT_S_MAX = 86_400;

export function directoryOption(): Option {
  return new Option('--dir <directory>', "directory for the cluster's generated files")
    .argParser(parseDirectory)
    .default('shiplog-cluster');
}

export function daysOption(): Option {
  return new Option('--days <days>', 'number of days for which the certificates are valid')
    .argParser(integerIn(1, CA_DAYS))
    .default(365);
}

export function listenOption(): Option {
  return new Option(
    '--listen <address>',
    'address that the nodes listen on (default: HOST if it is an IP address, else 0.0.0.0)',
  ).argParser(parseAddress);
}

export function aliasOption(): Option {
  return new Option(
    '--alias <host>',
    "additional host name for all nodes, such as a load balancer's name; may be repeated",
  ).argParser(addAlias);
}

export function manualFailoverOption(): Option {
  return new Option(
    '--manual-failover',
    'allow replicas without an arbiter; if the primary fails, you promote one by hand',
  );
}

export function clusterOption(): Option {
  return new Option(...CLUSTER_OPTION);
}

export function rightsOptions(): readonly Option[] {
  return [
    new Option('--scope <scope>', 'what the token may do (default for a new token: client-write)').choices(
      SCOPES,
    ),
    new Option('--prefix <prefix>', 'limit the token to keys with this prefix; may be repeated').argParser(
      addPrefix,
    ),
    quotaOption(),
  ];
}

/** install.sh passes these on a node's machine. Scripts of other releases do too, so they have to stay as they are. */
export function restartOptions(): Readonly<Record<'before' | 'after' | 'wait', Option>> {
  return {
    before: new Option('--before-restart <config>'),
    after: new Option('--after-restart <config>'),
    wait: new Option('--wait <seconds>').argParser(integerIn(0, WAIT_S_MAX)),
  };
}

export function newClusterOptions(): readonly Option[] {
  const arbiterFile = (flags: string, description: string): Option =>
    new Option(flags, description).conflicts('witness');
  return [
    new Option(
      '--bucket <url>',
      'S3 URL to use as both the arbiter (for automatic failover) and the archive (for backups)',
    ).conflicts(['arbiter', 'witness', 'archive']),
    new Option(
      '--witness <machine>',
      'also prepare this machine as a witness, a single node that serves as the arbiter',
    ).conflicts('arbiter'),
    new Option(
      '--arbiter <url>',
      'URL of the arbiter, the store that records which node is the primary: etcd, a bucket or an ' +
        'existing witness',
    ),
    new Option(
      '--archive <url>',
      'URL of the archive, the continuous backup for undo and restore: a bucket or a directory',
    ),
    manualFailoverOption().conflicts(['bucket', 'witness', 'arbiter']),
    new Option('--encrypt-archive', 'create a key, with which the nodes encrypt the archive (the default)'),
    new Option(
      '--plain-archive',
      'do not encrypt the archive; anyone who can read it then has all data',
    ).conflicts(['encryptArchive', 'archiveKeyFile']),
    new Option(
      '--archive-key-file <file>',
      'encrypt the archive with the keys in this file, or restore with them',
    ),
    new Option(
      '--bucket-credentials-file <file>',
      'AWS credentials file (default: AWS_ACCESS_KEY_ID, else AWS_SHARED_CREDENTIALS_FILE)',
    ),
    new Option('--bucket-ca-file <file>', 'file with the CA of the S3 server (default: AWS_CA_BUNDLE)'),
    arbiterFile(
      '--arbiter-credentials-file <file>',
      'file with USER:PASSWORD for etcd, or with the token of a witness',
    ),
    arbiterFile('--arbiter-ca-file <file>', 'file with the CA of etcd or of a witness'),
    arbiterFile('--arbiter-cert-file <file>', 'client certificate for etcd or a witness'),
    arbiterFile('--arbiter-key-file <file>', 'private key for --arbiter-cert-file'),
    new Option(
      '--package <file>',
      'bundle or npm package to install on the machines; repeat it with a bundle for each processor ' +
        '(default: the bundle that this command runs from)',
    ).argParser(addFile),
    aliasOption(),
    new Option(
      '--allow <network>',
      'public network that the nodes may exchange traffic with, or "any"; may be repeated',
    ).argParser(addNetwork),
    evictOption(),
  ];
}

function parseDirectory(text: string): string {
  if (text === '') throw new InvalidArgumentError('Expected the path of a folder.');
  return normalize(directoryParser()(text)).replace(/(?<=.)\/$/, '');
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

function addFile(path: string, earlier: readonly string[] = []): readonly string[] {
  return [...earlier, path];
}

function addPrefix(text: string, earlier: readonly string[] = []): readonly string[] {
  return [...earlier, parseText(text)];
}

function addNetwork(text: string, earlier: readonly string[] = []): readonly string[] {
  if (!isNetwork(text)) throw new InvalidArgumentError('Expected a network like 203.0.113.0/24, or "any".');
  return [...earlier, text];
}
