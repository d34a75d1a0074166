/** Decides what a machine runs with: the node's configuration, and the drop-in for its systemd unit. */
import { fileURLToPath } from 'node:url';
import type { OptionName } from '../../config/schema.ts';
import { allowedNetworksOf } from './allowed-networks.ts';
import { type ClusterDescription, membersOf } from './cluster-description.ts';
import { type Machine, isAddress, urlOfMachine } from './machine.ts';
import { SHARED_FILES } from './shared-files.ts';
import { isBucketUrl, needsBucketKey } from './store-urls.ts';

export interface MachineFacts {
  readonly cluster: ClusterDescription;
  readonly machine: Machine;
  /** These are the names of the shared files that the machine gets. */
  readonly sharedNames: readonly string[];
}

type Options = Partial<Record<OptionName, unknown>>;

/** Returns the content of the node's configuration file. Options that are undefined stay out of the JSON. */
export function configurationOf(facts: MachineFacts, listenAddress: string | undefined): Options {
  const { name, host, port } = facts.machine;
  return {
    name,
    dataDir: `/var/lib/shiplog/${name}`,
    // On the machine itself, its name often leads to a loopback address, where no other node could connect.
    host: listenAddress ?? (isAddress(host) ? host : '0.0.0.0'),
    port,
    advertise: urlOfMachine(facts.machine),
    tokenFile: installed(SHARED_FILES.tokens),
    certFile: installed(`${name}.pem`),
    keyFile: installed(`${name}.key`),
    caFile: installed('ca.pem'),
    logFormat: 'json',
    ...(!isWitness(facts) && { ...clusterOptions(facts), ...arbiterOptions(facts) }),
  };
}

/** Returns the content of `init.conf`, which adds to `shiplog@.service` what this machine needs. */
export function dropInOf(facts: MachineFacts): string {
  const { networks } = allowedNetworksOf(facts.cluster);
  const lines = [
    '# Written by `shiplog init`. install.sh replaces this file, so put your own settings into another one.',
    '[Service]',
    ...networks.map((network) => `IPAddressAllow=${network}`),
    ...(isWitness(facts) ? [] : archiveSettings(facts)),
  ];
  return `${lines.join('\n')}\n`;
}

export function isWitness({ cluster, machine }: Pick<MachineFacts, 'cluster' | 'machine'>): boolean {
  return machine.name === cluster.witness?.name;
}

function clusterOptions(facts: MachineFacts): Options {
  const { cluster, machine } = facts;
  const peers = membersOf(cluster).map(urlOfMachine);
  const onlyJoins = cluster.isFounded === true || machine.isReadReplica === true;
  return {
    ...(onlyJoins ? { peers } : peers.length > 1 && { peers, firstPrimary: peers[0] }),
    readReplica: machine.isReadReplica,
    allowedHosts: [machine.name, ...cluster.aliases],
    ackDefault: 'step',
    archive: cluster.archive,
    archiveKeyFile: installedIfShared(facts, SHARED_FILES.archiveKeys),
    evict: cluster.evict,
  };
}

function arbiterOptions(facts: MachineFacts): Options {
  const { arbiter, witness } = facts.cluster;
  if (isBucketUrl(arbiter)) {
    return {
      arbiter,
      arbiterCredentialsFile: installedIfShared(facts, SHARED_FILES.bucketCredentials),
      arbiterCaFile: installedIfShared(facts, SHARED_FILES.bucketCa),
    };
  }
  return {
    arbiter,
    arbiterCredentialsFile: installedIfShared(facts, SHARED_FILES.arbiterCredentials),
    arbiterCaFile:
      witness === undefined ? installedIfShared(facts, SHARED_FILES.arbiterCa) : installed('ca.pem'),
    arbiterCertFile: installedIfShared(facts, SHARED_FILES.arbiterCertificate),
    arbiterKeyFile: installedIfShared(facts, SHARED_FILES.arbiterKey),
  };
}

function archiveSettings(facts: MachineFacts): readonly string[] {
  const { arbiter, archive } = facts.cluster;
  if (archive === undefined) return [];
  if (!isBucketUrl(archive)) return [`ReadWritePaths=-${fileURLToPath(archive)}`];
  // An archive in a bucket uses the files of an arbiter in a bucket. It has no options of its own for them.
  if (isBucketUrl(arbiter)) return [];
  const caFile = installedIfShared(facts, SHARED_FILES.bucketCa);
  return [
    ...(needsBucketKey(archive)
      ? [`Environment=AWS_SHARED_CREDENTIALS_FILE=${installed(SHARED_FILES.bucketCredentials)}`]
      : []),
    ...(caFile === undefined ? [] : [`Environment=AWS_CA_BUNDLE=${caFile}`]),
  ];
}

function installedIfShared({ sharedNames }: MachineFacts, name: string): string | undefined {
  return sharedNames.includes(name) ? installed(name) : undefined;
}

export function installed(name: string): string {
  return `/etc/shiplog/${name}`;
}
