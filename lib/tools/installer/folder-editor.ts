/**
 * Changes the files in a cluster's folder, in such a way that install.sh takes the changes to the machines.
 *
 * install.sh must tell an outdated file on a machine from one that the operator has edited there. So each change adds
 * a line to the file `changes` in the machine's folder: the SHA-256 of the former content, the file's name, and
 * whether the machine needs the change.
 */
import { hash } from 'node:crypto';
import { readFile } from 'node:fs/promises';
import { basename, dirname, join } from 'node:path';
import { linesOfKeyFile } from '../../archive/encryption/archive-keys.ts';
import { PLAIN } from '../../protocol/archive-document.ts';
import { ShiplogError } from '../../base/errors.ts';
import type { Disk } from '../../env/disk/disk.ts';
import type { Environment } from '../../env/environment.ts';
import { randomId } from '../../env/random.ts';
import { parseOptions } from '../../config/parse-options.ts';
import { type ClusterDescription, DESCRIPTION_FILE, machinesOf } from './cluster-description.ts';
import { dropInOf } from './machine-settings.ts';
import { type Machine, urlOfMachine } from './machine.ts';
import { PACKAGE_FILES } from './package-file.ts';
import { type Files, createFiles, jsonText, readFiles, removePath, replaceFiles } from './private-files.ts';
import { SHARED_FILES } from './shared-files.ts';

export interface FolderPlace {
  readonly directory: string;
  /** The checkout, package or unpacked bundle that this command runs from. */
  readonly programDirectory: string;
}

export const DROP_IN_FILE = 'init.conf';
export const RETIRED_KEYS_FILE = 'retired-archive-keys';
const PASSWORD_FILE = 'redis.password';
const CHANGES_FILE = 'changes';
const SCRIPT_PARTS = ['program.sh', 'durable.sh', 'trial.sh', 'removal.sh'];
const NODE_FILES = ['install.sh', ...SCRIPT_PARTS, 'shiplog@.service', 'shiplog.sysusers.conf'];
const GATEWAY_FILES = [
  'install-gateway.sh',
  ...SCRIPT_PARTS,
  'shiplog-redis.service',
  'shiplog-redis.socket',
];

export class FolderEditor {
  readonly #disk: Disk;
  readonly #random: Environment['random'];
  readonly #place: FolderPlace;

  constructor({ disk, random }: Pick<Environment, 'disk' | 'random'>, place: FolderPlace) {
    this.#disk = disk;
    this.#random = random;
    this.#place = place;
  }

  path(...names: readonly string[]): string {
    return join(this.#place.directory, ...names);
  }

  /** Returns the text of a file, which is empty if the file is missing. */
  async read(...names: readonly string[]): Promise<string> {
    const path = this.path(...names);
    return (await this.#disk.exists(path)) ? readFile(path, 'utf8') : '';
  }

  /** Writes a file that no machine gets, and its folder if that is missing. */
  async write(file: string, text: string): Promise<void> {
    const directory = this.path(dirname(file));
    await createFiles(directory, {});
    await replaceFiles(directory, { [basename(file)]: text });
  }

  remove(name: string): Promise<void> {
    return removePath(this.path(name));
  }

  /** Replaces files in a folder, unless the operator has removed that folder. */
  async update(folder: string, files: Files): Promise<void> {
    const path = this.path(folder);
    if (await this.#disk.exists(path)) await replaceFiles(path, files);
  }

  /**
   * Removes the second bundle from all folders, if `files` have a new package without one.
   * @returns true if there was one.
   */
  async dropOutdatedBundle(cluster: ClusterDescription, files: Files): Promise<boolean> {
    const { package: first, secondBundle } = PACKAGE_FILES;
    if (!(first in files) || secondBundle in files) return false;
    const hadOne = await this.#disk.exists(this.path('shared', secondBundle));
    for (const folder of [...machinesOf(cluster).map(({ name }) => name), 'client', 'shared']) {
      await removePath(this.path(folder, secondBundle));
    }
    return hadOne;
  }

  /** Call this before `text` replaces the archive's keys. The archive of an earlier cluster may still need them. */
  async keepDroppedArchiveKeys(text: string): Promise<void> {
    const staying = new Set(['', PLAIN, ...linesOfKeyFile(text)]);
    const dropped = linesOfKeyFile(await this.read('shared', SHARED_FILES.archiveKeys)).filter(
      (line) => !staying.has(line),
    );
    if (dropped.length > 0) {
      await this.write(RETIRED_KEYS_FILE, `${dropped.join('\n')}\n${await this.read(RETIRED_KEYS_FILE)}`);
    }
  }

  /** Changes a machine's file. The scripts are renewed, because those of earlier releases would keep the old file. */
  async change(
    { name }: Machine,
    file: string,
    text: string,
    need: 'required' | 'optional' = 'required',
  ): Promise<void> {
    const former = await this.read(name, file);
    if (former === text) return;
    await replaceFiles(this.path(name), {
      ...(await this.systemdFiles()),
      [CHANGES_FILE]: `${await this.read(name, CHANGES_FILE)}${hash('sha256', former)} ${file} ${need}\n`,
      [file]: text,
    });
  }

  /** @throws ShiplogError `bad-config` if a machine's folder lacks what install.sh needs. */
  async checkComplete(machines: readonly Machine[], advice = 'put it back'): Promise<void> {
    for (const { name } of machines) {
      for (const path of [this.path(name), this.path(name, `${name}.json`), this.path(name, DROP_IN_FILE)]) {
        if (!(await this.#disk.exists(path))) {
          throw new ShiplogError('bad-config', `${path} is missing: ${advice}`);
        }
      }
    }
  }

  hasConfiguration({ name }: Machine): Promise<boolean> {
    return this.#disk.exists(this.path(name, `${name}.json`));
  }

  async readConfiguration({ name }: Machine): Promise<Readonly<Record<string, unknown>>> {
    const path = this.path(name, `${name}.json`);
    const { options, problems } = parseOptions(path, await readFile(path, 'utf8'));
    if (problems.length > 0) throw new ShiplogError('bad-config', problems.join('; '));
    return options;
  }

  /** Writes the addresses of the machines into the allowed networks, the clients' files and the description. */
  async listMachines(cluster: ClusterDescription): Promise<void> {
    const sharedNames = await this.#disk.list(this.path('shared'));
    for (const machine of machinesOf(cluster)) {
      await this.update(machine.name, { [DROP_IN_FILE]: dropInOf({ cluster, machine, sharedNames }) });
    }
    await this.update('client', await this.clientFiles(cluster));
    await this.write(DESCRIPTION_FILE, jsonText(cluster));
  }

  /** The gateway's unit needs a password, so a folder that has none gets one with that unit. */
  async clientFiles({ nodes }: ClusterDescription): Promise<Files> {
    const urls = nodes.map((node) => urlOfMachine(node));
    return {
      urls: `${urls.join('\n')}\n`,
      'redis.env': `SHIPLOG_URL=${urls.join(',')}\n`,
      [PASSWORD_FILE]: (await this.read('client', PASSWORD_FILE)) || `${randomId(this.#random)}\n`,
      ...(await readFiles(join(this.#place.programDirectory, 'config/systemd'), GATEWAY_FILES)),
    };
  }

  systemdFiles(): Promise<Files> {
    return readFiles(join(this.#place.programDirectory, 'config/systemd'), NODE_FILES);
  }
}
