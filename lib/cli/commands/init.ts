/** `shiplog init` writes all that the machines of a cluster need, into one folder for each. */
import { normalize } from 'node:path';
import { type Command, InvalidArgumentError, Option } from 'commander';
import { ShiplogError } from '../../base/errors.ts';
import { integerIn } from '../arguments/common-options.ts';
import { momentParser } from '../arguments/moment-argument.ts';
import { CLUSTER_OPTION } from '../archive/archive-access.ts';
import type { CommandContext } from '../command-context.ts';
import { isNetwork } from '../init/allowed-networks.ts';
import { CA_DAYS } from '../init/certificate-authority.ts';
import {
  type NewClusterFlags,
  addMachines,
  renewCertificates,
  restoreCluster,
  setUpCluster,
} from '../init/init-actions.ts';
import { isAddress, parseHost } from '../init/machine.ts';
import type { RestoreFlags } from '../init/order-restore.ts';

interface InitFlags extends NewClusterFlags, RestoreFlags {
  readonly add?: boolean;
  readonly renew?: boolean;
  readonly dir: string;
  readonly days: number;
  readonly listen?: string;
}

/** @param systemdDirectory the program's `config/systemd`. */
export function addInitCommand(program: Command, context: CommandContext, systemdDirectory: string): void {
  const command = program
    .command('init')
    .summary('prepare the machines of a cluster')
    .description(
      'Writes a folder for each machine, with its configuration, access tokens, certificate, systemd unit ' +
        'and install.sh, and one for clients. Run it on a machine that is no node. It needs openssl, ' +
        'and contacts nothing, except the bucket or archive for --restore.',
    )
    .argument('[machines...]', 'each as [NAME=]HOST[:PORT]; the first founds the cluster')
    .option('--dir <directory>', "the cluster's folder", parseDirectory, 'shiplog-cluster')
    .addOption(new Option('--add', 'add the machines to the cluster in that folder').conflicts('renew'))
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
  command
    .addHelpText(
      'after',
      `
Examples:
  $ shiplog init 10.0.0.1 10.0.0.2 --witness 10.0.0.3
  $ shiplog init db1.internal db2.internal --bucket 's3://backups/shop?region=eu-west-1'
  $ shiplog init --add 'berlin=[fd00::4]:5000'
  $ shiplog init --renew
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
      if (flags.cluster !== undefined && flags.restore === undefined) {
        throw new ShiplogError('bad-flag', '--cluster names the cluster to restore: add --restore');
      }
      if (flags.restore !== undefined) await restoreCluster(context, options, machines, flags);
      else if (flags.add === true) await addMachines(context, options, machines);
      else if (flags.renew === true) await renewCertificates(context, options, machines);
      else await setUpCluster(context, options, machines, flags);
    });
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
    new Option('--package <file>', 'install this file from `npm pack` on machines that lack Shiplog'),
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

function addNetwork(text: string, earlier: readonly string[] = []): readonly string[] {
  if (!isNetwork(text)) throw new InvalidArgumentError('Expected a network like 203.0.113.0/24, or "any".');
  return [...earlier, text];
}
