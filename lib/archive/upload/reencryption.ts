/**
 * Moves the objects of older keys, and plain objects, to the key that encrypts now. Expiry alone would never free an
 * old key: epochs don't expire, and neither does the snapshot of an idle cluster.
 *
 * Each object is stored under its new name before the old one is deleted, so the archive stays whole at every step.
 */
import { LogOnce } from '../../env/observe/log-once.ts';
import type { EncryptionStatus } from '../../protocol/archive-document.ts';
import { idsOf } from '../encryption/archive-keys.ts';
import type { KeyUsage, StoredObject } from '../encryption/key-usage.ts';
import { clusterFolder, epochsFolder, parseListing } from '../format/object-names.ts';
import type { Encryption } from '../object-store.ts';
import { readAhead } from '../read-ahead.ts';
import type { ArchiveTerm } from './archive-term.ts';

const OBJECTS_PER_STEP = 64;
const RETRY_MS = 10_000;
/** An upload that began under an older key may still arrive for this long, also from the previous primary. */
const SETTLE_MS = 15_000;

export class Reencryption {
  readonly #term: ArchiveTerm;
  readonly #encryption: Encryption;
  readonly #failure: LogOnce;
  /** These objects are damaged or in cold storage. They keep their key until they expire. */
  readonly #unreadableNames = new Set<string>();
  #usage: KeyUsage | undefined;
  /** When to list the archive once more. It is undefined once that listing has counted the old keys' objects. */
  #recountMs: number | undefined;
  #dueMs = 0;

  constructor(term: ArchiveTerm, encryption: Encryption) {
    this.#term = term;
    this.#encryption = encryption;
    this.#failure = new LogOnce(term.source.logger, "can not use the archive's keys");
  }

  get error(): string | undefined {
    return this.#failure.reason;
  }

  /** The keys that a successor needs. The list is empty until the archive has been listed. */
  get neededKeyIds(): readonly string[] {
    if (this.#usage === undefined) return [];
    const { keys, outdated } = this.#usage;
    return [...new Set([keys.keys[0]!.id, ...outdated.map(({ keyId }) => keyId)])];
  }

  status(): EncryptionStatus | undefined {
    if (this.#usage === undefined) return undefined;
    const { keys, outdated, rejectedCount } = this.#usage;
    const [keyId, ...oldIds] = idsOf(keys);
    const oldKeys = oldIds.map((id) => {
      const objectCount = outdated.filter((object) => object.keyId === id).length;
      return { id, objectCount, isNeeded: objectCount > 0 || this.#recountMs !== undefined };
    });
    return { keyId: keyId!, oldKeys, rejectedCount };
  }

  /** Call it about once a second while this node may store objects. It makes no request unless there is work. */
  startIfDue(): void {
    const { source, signal } = this.#term;
    const { clock } = source.environment;
    if (clock.monotonicMs() < this.#dueMs) return;
    this.#dueMs = Infinity;
    this.#run().then(
      () => {
        this.#failure.end();
        this.#dueMs = 0;
      },
      (error: unknown) => {
        if (!signal.aborted) this.#failure.note(error);
        this.#dueMs = clock.monotonicMs() + RETRY_MS;
      },
    );
  }

  async #run(): Promise<void> {
    const { archive, source, signal } = this.#term;
    const { clock } = source.environment;
    const usage = await this.#readUsage();
    const movable = usage.outdated.filter(({ storedName }) => !this.#unreadableNames.has(storedName));
    for (let start = 0; start < movable.length; start += OBJECTS_PER_STEP) {
      await this.#move(movable.slice(start, start + OBJECTS_PER_STEP), usage);
    }
    const isRecount = clock.monotonicMs() >= (this.#recountMs ?? Infinity);
    if (movable.length === 0 && !isRecount) return;
    await archive.store.list(clusterFolder(source.clusterId), signal);
    if (isRecount) this.#recountMs = undefined;
    await this.#readUsage();
  }

  async #readUsage(): Promise<KeyUsage> {
    const { source, signal } = this.#term;
    const usage = await this.#encryption.usage(source.clusterId, signal);
    if (usage.keys !== this.#usage?.keys) {
      const hasOldKeys = idsOf(usage.keys).length > 1;
      this.#recountMs = hasOldKeys ? source.environment.clock.monotonicMs() + SETTLE_MS : undefined;
      source.logger.info('encrypting the archive', { keyId: usage.keys.keys[0]!.id });
    }
    this.#usage = usage;
    return usage;
  }

  async #move(objects: readonly StoredObject[], { keys }: KeyUsage): Promise<void> {
    const { archive, source, epoch, signal } = this.#term;
    const copied: StoredObject[] = [];
    for await (const { object, body } of readAhead(archive.store, objects, signal)) {
      if (!Buffer.isBuffer(body)) {
        this.#unreadableNames.add(object.storedName);
        continue;
      }
      await archive.store.put(object.name, body, signal);
      copied.push(object);
    }
    // With the keys in another order, here or on a successor, an object's old name may be its new one.
    const epochs = parseListing(await archive.store.list(epochsFolder(source.clusterId), signal));
    if (epochs.some((each) => each.epoch.number > epoch.number)) {
      throw new Error('a later primary uses the archive, so this one deletes nothing');
    }
    if ((await this.#encryption.keyFile.read()) !== keys) {
      throw new Error('the key file has changed while objects were encrypted anew');
    }
    for (const object of copied) await this.#encryption.deleteOutdated(object, signal);
  }
}
