/**
 * Encrypts what goes into a store, and authenticates what comes out. Its callers see the names, sizes and contents of
 * a plain archive. Every archive is opened through it, also without a key, so that nobody takes an encrypted archive
 * for an empty one.
 *
 * A wrong key must not look like damage, which the archiver would repair. So no call touches a cluster's objects
 * until a listing has shown that the current keys cover all that its last write needs.
 */
import { ShiplogError, isShiplogError } from '../../base/errors.ts';
import { isId } from '../../base/id.ts';
import type { Environment } from '../../env/environment.ts';
import { nextTurn } from '../../env/time/clock.ts';
import { clusterFolder, parseObject } from '../format/object-names.ts';
import type { Encryption, ListedObject, ObjectStore } from '../object-store.ts';
import { byName } from '../stores/object-names.ts';
import { isRefusal } from '../stores/object-store-error.ts';
import { type ArchiveKey, type ArchiveKeys, NO_KEYS } from './archive-keys.ts';
import { decryptObject, encryptObject, parseSignedName, signedName } from './encrypted-object.ts';
import type { KeyFile } from './key-file.ts';
import { type KeyUsage, type StoredObject, describeLack, judgeObject, usageOf } from './key-usage.ts';

const NAMES_PER_TURN = 1_000;

/** Every call can throw a ShiplogError with the code `archive-key-needed`. */
export class EncryptingStore implements ObjectStore {
  readonly url: string;
  readonly encryption: Encryption | undefined;
  readonly #store: ObjectStore;
  readonly #keyFile: KeyFile | undefined;
  readonly #environment: Pick<Environment, 'clock' | 'random'>;
  /** What the last complete listing of each cluster has shown. */
  readonly #usages = new Map<string, KeyUsage>();

  constructor(
    store: ObjectStore,
    keyFile: KeyFile | undefined,
    environment: Pick<Environment, 'clock' | 'random'>,
  ) {
    this.url = store.url;
    this.#store = store;
    this.#keyFile = keyFile;
    this.#environment = environment;
    this.encryption = keyFile && {
      keyFile,
      usage: async (clusterId, signal) => this.#usage(await keyFile.read(), clusterId, signal),
      hasSoundCopy: async (name, signal) => {
        try {
          return (await this.#read((await keyFile.read()).keys[0], name, signal)) !== null;
        } catch (error) {
          if (isShiplogError(error, 'archive-damaged')) return false;
          throw error;
        }
      },
      deleteOutdated: ({ storedName }, signal) => store.delete(storedName, signal),
    };
  }

  get rootMark(): string | undefined {
    return this.#store.rootMark;
  }

  requireFolder(prefix: string, rootMark: string | undefined): void {
    this.#store.requireFolder?.(prefix, rootMark);
  }

  async looksEmpty(signal: AbortSignal): Promise<boolean> {
    return (await this.#store.looksEmpty?.(signal)) ?? false;
  }

  async put(name: string, body: Uint8Array, signal: AbortSignal): Promise<void> {
    const [key] = (await this.#keysFor(name, signal)).keys;
    // Plain text must not join encrypted objects, even if it could do without them.
    if (key === undefined) this.#refuseIfAny(this.#usageAround(name)?.locked);
    const stored = key === undefined ? body : encryptObject(key, name, body, this.#environment.random);
    try {
      await this.#store.put(storedNameOf(key, name), stored, signal);
    } catch (error) {
      // A bucket with a lock refuses overwrites. A put is repeated after a restart, and after a lost answer.
      const present = isRefusal(error) ? await this.#read(key, name, signal).catch(() => null) : null;
      if (present?.equals(body) !== true) throw error;
    }
  }

  async get(name: string, signal: AbortSignal): Promise<Buffer | null> {
    const forms = formsOf(await this.#keysFor(name, signal));
    // The primary may move the object to the first key between two of these requests.
    for (const key of forms.length > 1 ? [...forms, forms[0]] : forms) {
      const body = await this.#read(key, name, signal);
      if (body !== null) return body;
    }
    return null;
  }

  async delete(name: string, signal: AbortSignal): Promise<void> {
    const forms = formsOf(await this.#keysFor(name, signal));
    this.#refuseIfAny(this.#usageAround(name)?.supporting);
    // The first key's copy goes last. If only an older form stayed, it would be encrypted anew.
    for (const key of forms.toReversed()) await this.#store.delete(storedNameOf(key, name), signal);
  }

  /**
   * Leaves out forged names and strays. A listing of all clusters includes those that need another key, so that they can't hide
   * the others. Reading any of their objects then fails.
   */
  async list(prefix: string, signal: AbortSignal): Promise<readonly ListedObject[]> {
    return this.#list((await this.#keyFile?.read()) ?? NO_KEYS, prefix, signal);
  }

  lockedKeys(clusterId: string): string | undefined {
    const { locked = [] } = this.#usages.get(clusterId) ?? {};
    return locked.length === 0 ? undefined : this.#describeLack(locked);
  }

  async #read(key: ArchiveKey | undefined, name: string, signal: AbortSignal): Promise<Buffer | null> {
    const body = await this.#store.get(storedNameOf(key, name), signal);
    return body === null || key === undefined ? body : decryptObject(key, name, body);
  }

  async #list(keys: ArchiveKeys, prefix: string, signal: AbortSignal): Promise<readonly ListedObject[]> {
    const listing = await this.#store.list(prefix, signal);
    const clusterId = clusterIdOf(prefix);
    const isComplete = clusterId === undefined || prefix === clusterFolder(clusterId);
    if (keys === NO_KEYS && !listing.some(({ name }) => parseSignedName(name) !== undefined)) {
      if (clusterId !== undefined && isComplete) this.#usages.delete(clusterId);
      return listing;
    }

    const visible = new Map<string, ListedObject>();
    const byCluster = new Map<string, StoredObject[]>(clusterId === undefined ? [] : [[clusterId, []]]);
    for (const [index, listed] of listing.entries()) {
      if (index > 0 && index % NAMES_PER_TURN === 0) await nextTurn(this.#environment.clock);
      const object = judgeObject(keys, listed);
      if (object.verdict === 'readable') visible.set(object.name, listedAs(object));
      const owner = parseObject(object)?.clusterId;
      if (owner === undefined) continue;
      if (!byCluster.has(owner)) byCluster.set(owner, []);
      byCluster.get(owner)!.push(object);
    }
    for (const [owner, objects] of byCluster) {
      const usage = usageOf(keys, objects);
      if (!isComplete) {
        // Only the cluster's whole listing shows whether an object is a stray.
        if (usage.lacking.length > 0) await this.#list(keys, clusterFolder(owner), signal);
        continue;
      }
      this.#usages.set(owner, usage);
      if (clusterId !== undefined) this.#refuseIfAny(usage.lacking);
      for (const object of usage.lacking) visible.set(object.name, listedAs(object));
    }
    return [...visible.values()].sort(byName);
  }

  /** Returns the current keys, once they are known to cover the cluster of this object. */
  async #keysFor(name: string, signal: AbortSignal): Promise<ArchiveKeys> {
    const keys = (await this.#keyFile?.read()) ?? NO_KEYS;
    const clusterId = clusterIdOf(name);
    // Without a key nothing can change, and the archiver lists the archive before it stores anything.
    if (clusterId !== undefined && (keys !== NO_KEYS || this.#usages.has(clusterId))) {
      await this.#usage(keys, clusterId, signal);
    }
    return keys;
  }

  async #usage(keys: ArchiveKeys, clusterId: string, signal: AbortSignal): Promise<KeyUsage> {
    const known = this.#usages.get(clusterId);
    if (known?.keys === keys && known.lacking.length === 0) return known;
    await this.#list(keys, clusterFolder(clusterId), signal);
    return this.#usages.get(clusterId) ?? usageOf(keys, []);
  }

  /** Returns what the last listing has shown of this object's cluster. */
  #usageAround(name: string): KeyUsage | undefined {
    return this.#usages.get(clusterIdOf(name) ?? '');
  }

  #refuseIfAny(unreadable: readonly StoredObject[] = []): void {
    if (unreadable.length === 0) return;
    throw new ShiplogError(
      'archive-key-needed',
      `the archive ${this.url} ${this.#describeLack(unreadable)}`,
      {
        extra: { object: unreadable[0]!.storedName },
      },
    );
  }

  #describeLack(unreadable: readonly StoredObject[]): string {
    const keyIds = unreadable.map(({ keyId }) => keyId);
    return describeLack(keyIds, this.#keyFile?.path);
  }
}

function storedNameOf(key: ArchiveKey | undefined, name: string): string {
  return key === undefined ? name : signedName(key, name);
}

/** Returns the keys under which an object may be stored. Undefined stands for plain text. */
function formsOf({ keys, readsPlain }: ArchiveKeys): readonly (ArchiveKey | undefined)[] {
  return readsPlain ? [...keys, undefined] : keys;
}

function clusterIdOf(name: string): string | undefined {
  const [folder] = name.split('/', 1);
  return isId(folder) ? folder : undefined;
}

function listedAs({ name, sizeBytes }: ListedObject): ListedObject {
  return { name, sizeBytes };
}
