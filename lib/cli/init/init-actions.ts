/** What `shiplog init` does: set up a cluster, restore one, add machines, and renew certificates or the package. */
import { isIPv6 } from 'node:net';
import { join } from 'node:path';
import { ShiplogError } from '../../base/errors.ts';
import { OLDEST_PEER_VERSION } from '../../protocol/old-release.ts';
import { checkNoKeyIsLost } from '../../tools/installer/archive-key-copies.ts';
import type { CommandContext } from '../command-context.ts';
import { allowedNetworksOf, allowsSameNetworks } from '../../tools/installer/allowed-networks.ts';
import {
  type ClusterDescription,
  machinesOf,
  membersOf,
  readDescription,
} from '../../tools/installer/cluster-description.ts';
import { ClusterFolder, type FolderOptions } from '../../tools/installer/cluster-folder.ts';
import { FolderEditor } from '../../tools/installer/folder-editor.ts';
import {
  type Machine,
  WITNESS_NAME,
  machineNamed,
  parseHost,
  parseMachine,
  urlOfMachine,
} from '../../tools/installer/machine.ts';
import { warnOfArchiveKey } from './archive-key-actions.ts';
import { adminCommand, initCommand, suggestInstallingAll, suggestInstalling } from './next-commands.ts';
import { type RestoreFlags, bucketFlagsOf, orderRestore, ownUrlsOf } from './order-restore.ts';
import {
  PACKAGE_FILES,
  isOlder,
  ownPackage,
  readPackages,
  versionOf,
} from '../../tools/installer/package-file.ts';
import { type FileFlags, SHARED_FILES, collectSharedFiles } from '../../tools/installer/shared-files.ts';
import { type StoreFlags, isBucketUrl, storeUrlsFrom } from '../../tools/installer/store-urls.ts';

export interface NewClusterFlags extends StoreFlags, FileFlags {
  readonly witness?: string;
  readonly manualFailover?: boolean;
  readonly alias?: readonly string[];
  readonly allow?: readonly string[];
  readonly evict?: readonly string[];
}

export async function setUpCluster(
  context: CommandContext,
  options: FolderOptions,
  machineTexts: readonly string[],
  flags: NewClusterFlags & RestoreFlags,
): Promise<void> {
  const { terminal } = context;
  const { directory } = options;
  const nodes = parseNodes(machineTexts, []);
  const witness = flags.witness === undefined ? undefined : parseMachine(flags.witness, nodes, WITNESS_NAME);
  const stores = storeUrlsFrom(flags, witness, context.variables);
  const cluster = {
    nodes,
    witness,
    ...stores,
    aliases: flags.alias ?? [],
    networks: flags.allow ?? [],
    evict: flags.evict,
    scopeForm: 'url' as const,
  };
  checkPlaceOfWitness(cluster);
  checkListenAddress(options.listenAddress, machinesOf(cluster));
  checkArbiter(undefined, cluster, flags);
  const userFiles = {
    ...(await collectSharedFiles(context, flags, stores)),
    ...(flags.package === undefined && (await ownPackage(options.programDirectory))),
  };
  const restore = flags.restore && (await orderRestore(context, ownUrlsOf(stores, flags), flags));
  await ClusterFolder.create(context, { ...options, restore }, cluster, userFiles);

  terminal.success(`wrote ${directory}, with a folder for each machine and one for clients`);
  terminal.note(
    "Keep it private, and off the machines: it holds the CA's key, which `init add` and `init renew` need.",
  );
  if (SHARED_FILES.archiveKeys in userFiles) warnOfArchiveKey(context, directory);
  if (cluster.archive !== undefined && !isBucketUrl(cluster.archive) && nodes.length > 1) {
    terminal.note(
      'Any node may write to the archive: mount the same network file system there on all nodes, ' +
        'and give the account shiplog the same user id on all of them.',
    );
  }
  warnOfPublicNames(context, cluster);
  // The first node comes last. It creates the cluster when the others answer, so it then need not wait.
  suggestInstallingAll(context, directory, cluster);
}

/** Prepares a restore. If the lost cluster's folder exists, its CA and tokens stay, so clients can go on. */
export async function restoreCluster(
  context: CommandContext,
  options: FolderOptions,
  machineTexts: readonly string[],
  flags: NewClusterFlags & RestoreFlags,
): Promise<void> {
  const { terminal, environment } = context;
  const { directory } = options;
  if (!(await environment.disk.exists(directory))) return setUpCluster(context, options, machineTexts, flags);
  const before = await readDescription(environment.disk, directory);
  const cluster = describeRestored(context, before, machineTexts, flags);
  checkPlaceOfWitness(cluster);
  checkListenAddress(options.listenAddress, machinesOf(cluster));
  checkArbiter(before, cluster, flags);
  const allFlags = { ...(await bucketFlagsOf(context, directory)), ...flags };
  // An archive without keys stays plain, unless the command line asks for encryption.
  if (cluster.archive !== undefined && (allFlags.encryptArchive ?? allFlags.archiveKeyFile) === undefined) {
    allFlags.plainArchive = true;
  }
  const userFiles = await collectSharedFiles(context, allFlags, cluster);
  // A key that --encrypt-archive has just made stands in for no lost one.
  const namedKeys = flags.archiveKeyFile && String(userFiles[SHARED_FILES.archiveKeys]);
  await checkNoKeyIsLost(
    new FolderEditor(environment, options),
    [...before.nodes, ...cluster.nodes],
    namedKeys,
  );
  const restore = await orderRestore(context, ownUrlsOf(cluster, flags), allFlags);
  const folder = await ClusterFolder.open(context, { ...options, restore });
  await folder.rewrite(before, cluster, userFiles);

  terminal.success(`prepared ${directory} for the restore; clients keep their tokens and the CA`);
  if (SHARED_FILES.archiveKeys in userFiles) warnOfArchiveKey(context, directory);
  warnOfPublicNames(context, cluster);
  suggestInstallingAll(context, directory, cluster);
}

/** What the command line leaves out stays as it was. Machines may move, but the stores may not. */
function describeRestored(
  { variables }: CommandContext,
  before: ClusterDescription,
  machineTexts: readonly string[],
  flags: NewClusterFlags,
): ClusterDescription {
  const nodes = machineTexts.length === 0 ? before.nodes : parseNodes(machineTexts, []);
  const witness =
    flags.witness === undefined
      ? before.witness
      : parseMachine(flags.witness, nodes, before.witness?.name ?? WITNESS_NAME);
  const named = storeUrlsFrom(flags, undefined, variables);
  const isMoved = (store: 'arbiter' | 'archive'): boolean =>
    named[store] !== undefined && named[store] !== before[store];
  if (isMoved('arbiter') || isMoved('archive') || witness?.name !== before.witness?.name) {
    throw new ShiplogError(
      'bad-flag',
      'the cluster in this folder has another arbiter or archive: leave out their flags, or name a new folder with --dir',
    );
  }
  return {
    nodes,
    witness,
    arbiter: storeUrlsFrom({}, witness, variables).arbiter ?? before.arbiter,
    archive: before.archive,
    aliases: flags.alias ?? before.aliases,
    networks: flags.allow ?? before.networks,
    evict: flags.evict ?? before.evict,
    scopeForm: before.scopeForm,
  };
}

export async function addMachines(
  context: CommandContext,
  options: FolderOptions,
  machineTexts: readonly string[],
  flags: Pick<NewClusterFlags, 'manualFailover'> & { readonly readReplica?: boolean },
): Promise<void> {
  const { terminal, environment } = context;
  const { directory } = options;
  const before = await readDescription(environment.disk, directory);
  const isReadReplica = flags.readReplica;
  const added = parseNodes(machineTexts, machinesOf(before)).map((node) => ({ ...node, isReadReplica }));
  const nodes = [...before.nodes, ...added];
  const cluster = {
    ...before,
    nodes: [...membersOf({ nodes }), ...nodes.filter((node) => node.isReadReplica)],
  };
  checkPlaceOfWitness(cluster);
  checkListenAddress(options.listenAddress, added);
  checkArbiter(before, cluster, flags);
  const updated = await (await ClusterFolder.open(context, options)).add(before, cluster);

  for (const { name } of added) terminal.success(`wrote ${join(directory, name)}`);
  terminal.note(
    `New nodes get the tokens in ${join(directory, 'shared/tokens')}, which must be the cluster's.`,
  );
  for (const node of isReadReplica === true ? [] : before.nodes) {
    if (updated.includes(node)) terminal.success(`added the new peers to ${join(directory, node.name)}`);
    else terminal.warn(`${node.name} has no folder here. Add the new URLs to \`peers\` on its machine.`);
  }
  const isNetworkSame = allowsSameNetworks(before, cluster);
  if (!isNetworkSame) {
    terminal.warn(
      'The other machines drop packets from the new address. Install them again, and restart each.',
    );
  }
  warnOfPublicNames(context, cluster);
  const changed = [...updated, ...added];
  suggestInstalling(context, directory, cluster, isNetworkSame ? changed : [...machinesOf(before), ...added]);
}

/** Renews the certificates of the named machines, or of all if `names` is empty. All nodes get `newAliases`. */
export async function renewCertificates(
  context: CommandContext,
  options: FolderOptions,
  names: readonly string[],
  newAliases: readonly string[],
): Promise<void> {
  const { terminal, environment } = context;
  const { directory } = options;
  const before = await readDescription(environment.disk, directory);
  const cluster = { ...before, aliases: [...new Set([...before.aliases, ...newAliases])] };
  const all = machinesOf(cluster);
  const machines = names.length === 0 ? all : [...new Set(names.map((name) => machineNamed(all, name)))];
  if (newAliases.length > 0 && !cluster.nodes.every((node) => machines.includes(node))) {
    throw new ShiplogError('bad-flag', 'an alias is a name of all nodes: name no machine beside --alias');
  }
  const folder = await ClusterFolder.open(context, options);
  for (const machine of machines) await folder.checkRenewable(machine);
  if (newAliases.length > 0) await folder.addAliases(cluster, newAliases);
  for (const machine of machines) {
    await folder.dropRestoreOrder(machine);
    const { until, hasNewKey } = await folder.renew(cluster, machine);
    terminal.success(`the new certificate of ${machine.name} is valid until ${until.toISOString()}`);
    if (hasNewKey) terminal.warn(`${machine.name} has a new key. Run its install.sh with --replace.`);
  }
  suggestInstalling(context, directory, cluster, machines);
}

/** Gives all folders other packages, by default this program's bundle, and this program's scripts and units. */
export async function replacePackage(
  context: CommandContext,
  options: FolderOptions,
  packages: readonly string[],
): Promise<void> {
  const { terminal, environment } = context;
  const cluster = await readDescription(environment.disk, options.directory);
  const files = await (packages.length > 0
    ? readPackages(environment.disk, packages)
    : ownPackage(options.programDirectory));
  if (Object.keys(files).length === 0) {
    throw new ShiplogError(
      'bad-flag',
      'this command does not run from a bundle, so name the package to install',
    );
  }
  const machines = machinesOf(cluster);
  const editor = new FolderEditor(environment, options);
  await editor.checkComplete(machines);
  await checkNoKeyIsLost(editor, cluster.nodes);
  // A chained replica of release 2.0 becomes a member if its upstream is promoted, as the members' restarts do.
  const [chained, others]: [Machine[], Machine[]] = [[], []];
  for (const machine of machines.toReversed()) {
    ('follow' in (await editor.readConfiguration(machine)) ? chained : others).push(machine);
  }
  const sharedPackage = editor.path('shared', PACKAGE_FILES.package);
  const replaced = await versionOf(sharedPackage);
  if (await editor.dropOutdatedBundle(cluster, files)) {
    terminal.warn('The folders had bundles for two processors. If the machines still differ, name both.');
  }
  for (const { name } of machines) await editor.update(name, { ...(await editor.systemdFiles()), ...files });
  await editor.update('client', { ...(await editor.clientFiles(cluster)), ...files });
  await editor.update('shared', files);

  terminal.success(
    `put ${packages.join(' and ') || `Shiplog ${context.version}`} into the folders of ${options.directory}`,
  );
  const version = (await versionOf(sharedPackage)) ?? context.version;
  // A second run finds the same package in the folders, and has to give the same advice.
  const installed = replaced === undefined || replaced === version ? context.version : replaced;
  if (isOlder(version, installed)) {
    return suggestGoingBack(context, options.directory, cluster, { chained, others }, version);
  }
  if (cluster.archive !== undefined && (await editor.read('shared', SHARED_FILES.archiveKeys)) === '') {
    const command = initCommand(options.directory, 'add-archive-key');
    terminal.warn(`The archive is not encrypted. To encrypt it after the upgrade, run: ${command}`);
  }
  terminal.note('Install one machine after the other, in this order.');
  suggestInstalling(context, options.directory, cluster, [...chained, ...others]);
  const finish = adminCommand(options.directory, [
    'upgrade',
    'finish',
    '--url',
    urlOfMachine(cluster.nodes[0]!),
  ]);
  terminal.note(
    `\nOnce all nodes, gateways and embedded replicas run the new release, finish the upgrade.\n  ${finish}`,
  );
}

function suggestGoingBack(
  context: CommandContext,
  directory: string,
  cluster: ClusterDescription,
  { chained, others }: Readonly<Record<'chained' | 'others', readonly Machine[]>>,
  version: string,
): void {
  const { terminal } = context;
  if (isOlder(version, OLDEST_PEER_VERSION)) {
    return terminal.note(
      `Shiplog ${version} can't run beside this release, and can't open its table. So it needs a new cluster, ` +
        'as "Go back" in docs/operate/upgrade.md describes.',
    );
  }
  terminal.note(`Shiplog ${version} is an earlier release, so these are the steps for going back.`);
  terminal.note('First copy client/ to each gateway, and run install-gateway.sh --use-package there.');
  terminal.note('Then install one machine after the other, in this order.');
  for (const { name } of chained) {
    terminal.note(
      `When its turn comes, ${name} must follow its configured upstream, and that must be a replica: promote another member if needed. Otherwise ${name} becomes a member.`,
    );
  }
  suggestInstalling(context, directory, cluster, [...others, ...chained], ['--use-package']);
}

function parseNodes(texts: readonly string[], existing: readonly Machine[]): readonly Machine[] {
  if (texts.length === 0) {
    throw new ShiplogError('bad-flag', 'no machine is named, expected addresses such as 10.0.0.1 10.0.0.2');
  }
  const nodes: Machine[] = [];
  for (const text of texts) nodes.push(parseMachine(text, [...existing, ...nodes]));
  return nodes;
}

/** A cluster gets its first replica without an arbiter only if the operator says so. */
function checkArbiter(
  before: ClusterDescription | undefined,
  { nodes, arbiter }: ClusterDescription,
  { manualFailover }: Pick<NewClusterFlags, 'manualFailover'>,
): void {
  if (arbiter !== undefined) {
    if (manualFailover !== true) return;
    throw new ShiplogError('bad-flag', 'this cluster has an arbiter: leave out --manual-failover');
  }
  const hadReplica = before !== undefined && (membersOf(before).length > 1 || before.isFounded === true);
  if (membersOf({ nodes }).length === 1 || hadReplica || manualFailover === true) return;
  const advice = before === undefined ? 'name an arbiter with --bucket, --witness or --arbiter, or ' : '';
  throw new ShiplogError(
    'bad-flag',
    'without an arbiter, no replica takes over by itself, and a promotion by hand can lose writes: ' +
      `${advice}accept that with --manual-failover`,
  );
}

function checkPlaceOfWitness({ nodes, witness }: ClusterDescription): void {
  const neighbour = nodes.find(({ host }) => host === witness?.host);
  if (neighbour === undefined) return;
  throw new ShiplogError(
    'bad-flag',
    `the witness and ${neighbour.name} are both on ${neighbour.host}, and would fail together: ` +
      'give the witness a machine of its own',
  );
}

/** All `machines` will listen on `address`, so each of them has to be able to. */
function checkListenAddress(address: string | undefined, machines: readonly Machine[]): void {
  if (address === undefined || parseHost(address) === '::') return;
  const hosts = [...new Set(machines.map(({ host }) => host))];
  if (address !== '0.0.0.0' && hosts.length > 1) {
    throw new ShiplogError(
      'bad-flag',
      `only one machine can have ${address}: use --listen 0.0.0.0 or --listen ::`,
    );
  }
  const ipv6Host = hosts.find((host) => isIPv6(host));
  if (address === '0.0.0.0' && ipv6Host !== undefined) {
    throw new ShiplogError('bad-flag', `0.0.0.0 takes no connection to ${ipv6Host}: use --listen ::`);
  }
}

function warnOfPublicNames({ terminal }: CommandContext, cluster: ClusterDescription): void {
  const { publicNames } = allowedNetworksOf(cluster);
  if (publicNames.length === 0 || cluster.networks.includes('any')) return;
  if (cluster.networks.length === 0) {
    terminal.warn(
      `${publicNames[0]} may have any address, so the systemd unit lets all networks through. ` +
        'Limit them with a firewall, or with --allow for a new cluster.',
    );
  } else {
    terminal.warn(
      `--allow has to cover all public addresses of ${publicNames.join(', ')}. ` +
        'The systemd unit drops the packets of other public networks, so connections to them time out.',
    );
  }
}
