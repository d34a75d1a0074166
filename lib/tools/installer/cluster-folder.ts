/**
 * The folder that `shiplog init` writes. It stays with the operator, and each machine gets only its own part.
 *
 *   cluster.json                  the machines and the stores
 *   ca.key, ca.pem                the CA
 *   admin.token, monitor.token    for operators and Prometheus
 *   client/                       for applications: ca.pem, write.token, read.token, urls, and the Redis gateway's files
 *   tokens.d/                     the tokens that have a name
 *   shared/                       what every node gets: tokens, credentials, the archive's keys, the package
 *   retired-archive-keys          the keys that the nodes no longer get
 *   NAME/                         one machine's files, with install.sh
 */
import { X509Certificate } from 'node:crypto';
import { readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { isDeepStrictEqual } from 'node:util';
import type { RestoreOrder } from '../../archive/restore/restore-order.ts';
import { ShiplogError } from '../../base/errors.ts';
import { type AccessToken, SCOPES, SCOPE_URIS, type Scope } from '../../protocol/access-token.ts';
import { parseOptions } from '../../config/parse-options.ts';
import { formatToken, newToken, readTokens } from '../../config/token-file.ts';
import { checkKeysAgree } from './archive-key-copies.ts';
import type { InstallerContext } from './installer-context.ts';
import { CertificateAuthority, newPrivateKey } from './certificate-authority.ts';
import { type ClusterDescription, DESCRIPTION_FILE, machinesOf, membersOf } from './cluster-description.ts';
import { DROP_IN_FILE, FolderEditor, type FolderPlace } from './folder-editor.ts';
import { type MachineFacts, configurationOf, dropInOf, isWitness } from './machine-settings.ts';
import { type Machine, isAddress } from './machine.ts';
import { packagesIn } from './package-file.ts';
import { type Files, createFiles, createFolder, jsonText, readFiles, replaceFiles } from './private-files.ts';
import { rewritePeers } from './rewrite-peers.ts';
import { SHARED_FILES } from './shared-files.ts';
import { needsBucketKey } from './store-urls.ts';

export interface FolderOptions extends FolderPlace {
  /** New certificates are valid for so many days. */
  readonly days: number;
  /** New nodes listen on this address instead of their own. */
  readonly listenAddress: string | undefined;
  /** The nodes get this as their option `restore`. */
  readonly restore?: RestoreOrder | undefined;
}

export interface Renewal {
  readonly until: Date;
  readonly hasNewKey: boolean;
}

/** These options decide how a node without data finds its cluster, so a restore keeps none of their old values. */
const FOUNDING_OPTIONS = ['peers', 'firstPrimary', 'follow', 'newCluster', 'restore'];

export class ClusterFolder {
  readonly #context: InstallerContext;
  readonly #options: FolderOptions;
  readonly #authority: CertificateAuthority;
  readonly #editor: FolderEditor;

  private constructor(context: InstallerContext, options: FolderOptions, authority: CertificateAuthority) {
    this.#context = context;
    this.#options = options;
    this.#authority = authority;
    this.#editor = new FolderEditor(context.environment, options);
  }

  /**
   * Writes the folder of a new cluster, completely or not at all.
   * @throws ShiplogError `bad-flag` if the folder exists.
   */
  static async create(
    context: InstallerContext,
    options: FolderOptions,
    cluster: ClusterDescription,
    userFiles: Files,
  ): Promise<void> {
    if (await context.environment.disk.exists(options.directory)) {
      throw new ShiplogError(
        'bad-flag',
        `${options.directory} exists, and init overwrites no key: ` +
          'use `init add` or `init renew` for that cluster, or name a new folder with --dir',
      );
    }
    await createFolder(options.directory, async (directory) => {
      await createFiles(directory, { '.gitignore': '*\n' });
      const authority = await CertificateAuthority.create(context, directory);
      await new ClusterFolder(context, { ...options, directory }, authority).#fill(cluster, userFiles);
    });
  }

  static async open(context: InstallerContext, options: FolderOptions): Promise<ClusterFolder> {
    return new ClusterFolder(context, options, await CertificateAuthority.open(context, options.directory));
  }

  /**
   * Writes the folders of the nodes that are new in `cluster`, and the others' `peers`.
   * @returns the nodes whose `peers` have changed.
   * @throws ShiplogError `bad-flag` if one of them exists.
   */
  async add(before: ClusterDescription, cluster: ClusterDescription): Promise<readonly Machine[]> {
    const added = cluster.nodes.filter((node) => !before.nodes.includes(node));
    const { disk } = this.#context.environment;
    for (const { name } of added) {
      if (await disk.exists(this.#path(name))) {
        throw new ShiplogError(
          'bad-flag',
          `${this.#path(name)} exists, and init overwrites no key: remove it, or choose another NAME=HOST`,
        );
      }
    }
    await checkKeysAgree(this.#editor, before.nodes);
    const shared = await this.#readSharedFiles(cluster);
    const hasNewPeers = membersOf({ nodes: added }).length > 0;
    const updated = hasNewPeers ? await rewritePeers(this.#editor, before, cluster) : [];
    for (const machine of added) await this.#createMachine(cluster, machine, shared);
    await this.#editor.listMachines(cluster);
    return updated;
  }

  /**
   * Brings the folders in line with `cluster`, for a restore. Keys, tokens and the operator's own options stay.
   * The description changes last, so that an interrupted call can be repeated.
   */
  async rewrite(before: ClusterDescription, cluster: ClusterDescription, userFiles: Files): Promise<void> {
    if (cluster.witness !== undefined) await this.checkRenewable(cluster.witness);
    await this.#editor.dropOutdatedBundle(cluster, userFiles);
    const archiveKeys = userFiles[SHARED_FILES.archiveKeys];
    if (typeof archiveKeys === 'string') await this.#editor.keepDroppedArchiveKeys(archiveKeys);
    await replaceFiles(this.#path('shared'), userFiles);
    const shared = await this.#readSharedFiles(cluster);
    for (const machine of machinesOf(cluster)) {
      const { name } = machine;
      if (!(await this.#context.environment.disk.exists(this.#path(name)))) {
        await this.#createMachine(cluster, machine, shared);
        continue;
      }
      const facts = { cluster, machine, sharedNames: Object.keys(shared) };
      // install.sh replaces an installed key file only if the change is recorded.
      if (typeof archiveKeys === 'string' && !isWitness(facts)) {
        await this.#editor.change(machine, SHARED_FILES.archiveKeys, archiveKeys);
      }
      await replaceFiles(this.#path(name), {
        ...(isWitness(facts) ? packagesIn(userFiles) : userFiles),
        [DROP_IN_FILE]: dropInOf(facts),
        [`${name}.json`]: jsonText(await this.#mergedConfiguration(before, facts)),
      });
      await this.renew(cluster, machine);
    }
    await this.#editor.update('client', {
      ...(await this.#editor.clientFiles(cluster)),
      ...packagesIn(userFiles),
    });
    await replaceFiles(this.#path(), { [DESCRIPTION_FILE]: jsonText(cluster) });
  }

  /** Adds hosts to each node's `allowedHosts`, and stores `cluster`, whose aliases include them. */
  async addAliases(cluster: ClusterDescription, aliases: readonly string[]): Promise<void> {
    const configurations = await Promise.all(
      cluster.nodes.map((node) => this.#editor.readConfiguration(node)),
    );
    for (const [index, node] of cluster.nodes.entries()) {
      const stored = configurations[index]!;
      const hosts = stored['allowedHosts'] ?? [];
      const kept = typeof hosts === 'string' ? hosts.split(',').filter(Boolean) : [hosts].flat();
      const allowedHosts = [...new Set([...kept, ...aliases])];
      await this.#editor.change(node, `${node.name}.json`, jsonText({ ...stored, allowedHosts }));
    }
    await this.#editor.write(DESCRIPTION_FILE, jsonText(cluster));
  }

  /** Removes the option `restore`. If it was never carried out, install.sh would refuse the running machine. */
  async dropRestoreOrder(machine: Machine): Promise<void> {
    const { name } = machine;
    const path = this.#path(name, `${name}.json`);
    const { restore, ...others } = parseOptions(path, await readFile(path, 'utf8')).options;
    if (restore !== undefined) {
      await this.#editor.change(machine, `${name}.json`, jsonText(others), 'optional');
    }
  }

  /** @throws ShiplogError `bad-config` if the machine's folder lacks what install.sh needs. */
  checkRenewable(machine: Machine): Promise<void> {
    return this.#editor.checkComplete(
      [machine],
      'put it back, or name the other machines after `init renew`',
    );
  }

  /**
   * Replaces a machine's certificate. The key stays, unless the operator has deleted it to get a new one.
   * It also updates the unit, because install.sh installs it again, perhaps after an upgrade of the program.
   */
  async renew(cluster: ClusterDescription, machine: Machine): Promise<Renewal> {
    const { name } = machine;
    const keyFile = this.#path(name, `${name}.key`);
    const hasNewKey = !(await this.#context.environment.disk.exists(keyFile));
    if (hasNewKey) await createFiles(this.#path(name), { [`${name}.key`]: newPrivateKey() });
    const certificate = await this.#certify({ cluster, machine }, keyFile);
    await replaceFiles(this.#path(name), {
      [`${name}.pem`]: certificate,
      ...(await this.#editor.systemdFiles()),
    });
    return { until: new X509Certificate(certificate).validToDate, hasNewKey };
  }

  /** @throws ShiplogError `bad-config` if a file is missing without which a new node would not work. */
  async #readSharedFiles({ witness, arbiter, archive }: ClusterDescription): Promise<Files> {
    const { disk } = this.#context.environment;
    await readTokens(disk, this.#path('shared', SHARED_FILES.tokens));
    const present = await disk.list(this.#path('shared'));
    const needed = [
      ...(witness === undefined ? [] : [SHARED_FILES.arbiterCredentials]),
      ...(needsBucketKey(arbiter) || needsBucketKey(archive) ? [SHARED_FILES.bucketCredentials] : []),
    ];
    const missing = needed.find((name) => !present.includes(name));
    if (missing !== undefined) {
      const advice = `copy it from /etc/shiplog/${missing} on one of the nodes`;
      throw new ShiplogError('bad-config', `${this.#path('shared', missing)} is missing: ${advice}`);
    }
    const names = Object.values(SHARED_FILES).filter((name) => present.includes(name));
    return readFiles(this.#path('shared'), names);
  }

  async #fill(cluster: ClusterDescription, userFiles: Files): Promise<void> {
    const tokens = this.#newTokens();
    const shared = { ...userFiles, [SHARED_FILES.tokens]: tokenFileOf(tokens) };
    await createFiles(this.#path(), {
      [DESCRIPTION_FILE]: jsonText(cluster),
      'admin.token': secretOf(tokens, 'admin'),
      'monitor.token': secretOf(tokens, 'monitor'),
    });
    await createFiles(this.#path('client'), {
      'ca.pem': this.#authority.certificate,
      'write.token': secretOf(tokens, 'client-write'),
      'read.token': secretOf(tokens, 'client-read'),
      ...(await this.#editor.clientFiles(cluster)),
      ...packagesIn(userFiles),
    });
    const nodeFiles = { ...shared, ...(await this.#createWitness(cluster, userFiles)) };
    await createFiles(this.#path('shared'), nodeFiles);
    for (const node of cluster.nodes) await this.#createMachine(cluster, node, nodeFiles);
  }

  /**
   * Writes the folder of the witness, if there is one, and returns the file with which nodes sign in there.
   * The witness has tokens of its own and no key for a bucket, so its machine can't get at the data.
   */
  async #createWitness(cluster: ClusterDescription, userFiles: Files): Promise<Files> {
    if (cluster.witness === undefined) return {};
    const tokens = this.#newTokens();
    await this.#createMachine(cluster, cluster.witness, {
      [SHARED_FILES.tokens]: tokenFileOf(tokens),
      ...packagesIn(userFiles),
    });
    return { [SHARED_FILES.arbiterCredentials]: secretOf(tokens, 'client-write') };
  }

  async #createMachine(cluster: ClusterDescription, machine: Machine, shared: Files): Promise<void> {
    const { name } = machine;
    const facts = { cluster, machine, sharedNames: Object.keys(shared) };
    await createFolder(this.#path(name), async (directory) => {
      await createFiles(directory, { [`${name}.key`]: newPrivateKey() });
      await createFiles(directory, {
        ...shared,
        ...(await this.#editor.systemdFiles()),
        [DROP_IN_FILE]: dropInOf(facts),
        [`${name}.json`]: jsonText(this.#configurationOf(facts)),
        [`${name}.pem`]: await this.#certify(facts, join(directory, `${name}.key`)),
        'ca.pem': this.#authority.certificate,
      });
    });
  }

  #configurationOf(facts: MachineFacts): Record<string, unknown> {
    const { listenAddress, restore } = this.#options;
    const mayRestore = !isWitness(facts) && facts.machine.isReadReplica !== true;
    return { ...configurationOf(facts, listenAddress), ...(mayRestore && { restore }) };
  }

  /** Returns a machine's new configuration, with the options that the operator has changed in its old one. */
  async #mergedConfiguration(before: ClusterDescription, facts: MachineFacts): Promise<object> {
    const fresh = this.#configurationOf(facts);
    const machine = machinesOf(before).find(({ name }) => name === facts.machine.name);
    if (machine === undefined) return fresh;
    const former: Record<string, unknown> = configurationOf(
      { ...facts, cluster: before, machine },
      undefined,
    );
    const stored = await this.#editor.readConfiguration(machine);
    const isKept = ([option, value]: [string, unknown]): boolean => {
      if (FOUNDING_OPTIONS.includes(option)) return false;
      const isEveryAddress =
        option === 'host' && isAddress(machine.host) && (value === '0.0.0.0' || value === '::');
      return isEveryAddress
        ? this.#options.listenAddress === undefined
        : isDeepStrictEqual(former[option], fresh[option]);
    };
    return { ...fresh, ...Object.fromEntries(Object.entries(stored).filter(isKept)) };
  }

  #certify(facts: Pick<MachineFacts, 'cluster' | 'machine'>, keyFile: string): Promise<string> {
    const { name, host } = facts.machine;
    const request = { name, keyFile, days: this.#options.days };
    if (isWitness(facts)) return this.#authority.issue({ ...request, hosts: [host], scopeUris: [] });
    // HAProxy compares no IP addresses, so each certificate also has the node's name as a DNS name.
    const hosts = [host, name, ...facts.cluster.aliases];
    const prefix = SCOPE_URIS[facts.cluster.scopeForm ?? 'urn'];
    const scopeUris = ['replication', 'client-write'].map((scope) => prefix + scope);
    return this.#authority.issue({ ...request, hosts, scopeUris });
  }

  #newTokens(): readonly AccessToken[] {
    return SCOPES.map((scope) => newToken(scope, this.#context.environment.random));
  }

  #path(...names: readonly string[]): string {
    return this.#editor.path(...names);
  }
}

function tokenFileOf(tokens: readonly AccessToken[]): string {
  return tokens.map((token) => `${formatToken(token)}\n`).join('');
}

function secretOf(tokens: readonly AccessToken[], scope: Scope): string {
  return `${tokens.find((token) => token.scope === scope)!.secret}\n`;
}
