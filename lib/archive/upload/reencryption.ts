/**
 * Moves the objects of older keys, and plain objects, to the key that encrypts now. Expiry alone would never free an
 * old key: epochs don't expire, and neither does the snapshot of an idle cluster.
 *
 * Each object is stored under its new name before the old one is deleted, so the archive stays whole at every step.
 * A store may refuse deletions for days, or for good. The old key is then free all the same, and nothing is copied twice.
 */
import { LogOnce } from '../../env/observe/log-once.ts';
import { backoffMs } from '../../env/time/backoff.ts';
import type { EncryptionStatus } from '../../protocol/archive-document.ts';
import { idsOf } from '../encryption/archive-keys.ts';
import type { KeyUsage, OutdatedObject } from '../encryption/key-usage.ts';
import { clusterFolder, epochsFolder, parseListing } from '../format/object-names.ts';
import type { Encryption } from '../object-store.ts';
import { readAhead } from '../read-ahead.ts';
import type { ArchiveTerm } from './archive-term.ts';

const OBJECTS_PER_STEP = 64;
const RETRY_MS = 10_000;
/** The pause after a failed deletion grows, because each attempt lists the archive. */
const DELETION_BACKOFF = { firstMs: RETRY_MS, maxMs: 3_600_000 };
/** An upload that began under an older key may still arrive for this long, also from the previous primary. */
const SETTLE_MS = 15_000;

export class Reencryption {
  readonly #term: ArchiveTerm;
  readonly #encryption: Encryption;
  readonly #onCopied: () => void;
  readonly #failure: LogOnce;
  readonly #deletionFailure: LogOnce;
  /** These objects are damaged or in cold storage. They keep their key until they expire. */
  readonly #unreadableNames = new Set<string>();
  /** This primary has stored or read the copies of these objects, so it need not read them before a deletion. */
  readonly #soundNames = new Set<string>();
  #usage: KeyUsage | undefined;
  #isListingStale = false;
  #deletionDueMs = 0;
  #deletionFailureCount = 0;
  /** When to list the archive once more. It is undefined once that listing has counted the old keys' objects. */
  #recountMs: number | undefined;
  #dueMs = 0;

  constructor(term: ArchiveTerm, encryption: Encryption, onCopied: () => void) {
    this.#onCopied = onCopied;
    this.#term = term;
    this.#encryption = encryption;
    this.#failure = new LogOnce(term.source.logger, "can not use the archive's keys");
    this.#deletionFailure = new LogOnce(term.source.logger, 'can not delete the objects of an old key');
  }

  get error(): string | undefined {
    return this.#failure.reason;
  }

  /** The keys that a successor needs. The list is empty until the archive has been listed. */
  get neededKeyIds(): readonly string[] {
    if (this.#usage === undefined) return [];
    const { keys, outdated } = this.#usage;
    const unmoved = outdated.filter(
      ({ hasCopy, storedName }) => !hasCopy || this.#unreadableNames.has(storedName),
    );
    return [...new Set([keys.keys[0]!.id, ...unmoved.map(({ keyId }) => keyId)])];
  }

  status(): EncryptionStatus | undefined {
    if (this.#usage === undefined) return undefined;
    const { keys, outdated, ignoredCount } = this.#usage;
    const { neededKeyIds } = this;
    const [keyId, ...oldIds] = idsOf(keys);
    const oldKeys = oldIds.map((id) => {
      const objectCount = outdated.filter((object) => object.keyId === id).length;
      return { id, objectCount, isNeeded: neededKeyIds.includes(id) || this.#recountMs !== undefined };
    });
    return { keyId: keyId!, oldKeys, rejectedCount: ignoredCount };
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
    const { clock } = this.#term.source.environment;
    let mayDelete = clock.monotonicMs() >= this.#deletionDueMs;
    // An original goes only if its copy is there now, not if it was there before the pause.
    if (mayDelete && this.#deletionFailure.reason !== undefined) this.#isListingStale = true;
    const usage = await this.#readUsage();
    const movable = usage.outdated.filter(
      ({ storedName, hasCopy }) => !this.#unreadableNames.has(storedName) && (mayDelete || !hasCopy),
    );
    // The first step has one object. It shows whether the store deletes, before copies are read in vain.
    for (let start = 0, end = 1; start < movable.length; start = end, end += OBJECTS_PER_STEP) {
      const step = movable.slice(start, end).filter(({ hasCopy }) => mayDelete || !hasCopy);
      const copied = await this.#copy(step);
      if (mayDelete) mayDelete = await this.#deleteOriginals(copied, usage);
    }
    if (mayDelete) {
      this.#deletionFailure.end();
      this.#deletionFailureCount = 0;
    }
    const isRecount = clock.monotonicMs() >= (this.#recountMs ?? Infinity);
    if (isRecount) this.#isListingStale = true;
    const { keys } = await this.#readUsage();
    if (isRecount && keys === usage.keys) this.#recountMs = undefined;
  }

  async #readUsage(): Promise<KeyUsage> {
    const { archive, source, signal } = this.#term;
    if (this.#isListingStale) await archive.store.list(clusterFolder(source.clusterId), signal);
    this.#isListingStale = false;
    const usage = await this.#encryption.usage(source.clusterId, signal);
    if (usage.keys !== this.#usage?.keys) {
      const hasOldKeys = idsOf(usage.keys).length > 1;
      this.#recountMs = hasOldKeys ? source.environment.clock.monotonicMs() + SETTLE_MS : undefined;
      this.#soundNames.clear();
      source.logger.info('encrypting the archive', { keyId: usage.keys.keys[0]!.id });
    }
    this.#usage = usage;
    return usage;
  }

  /** Returns the objects that now have a sound copy under the first key. */
  async #copy(objects: readonly OutdatedObject[]): Promise<readonly OutdatedObject[]> {
    const { archive, signal } = this.#term;
    const uncopied: OutdatedObject[] = [];
    for (const object of objects) {
      const { name, hasCopy } = object;
      const isSound =
        hasCopy && (this.#soundNames.has(name) || (await this.#encryption.hasSoundCopy(name, signal)));
      if (isSound) this.#soundNames.add(name);
      else uncopied.push(object);
    }
    for await (const { object, body } of readAhead(archive.store, uncopied, signal)) {
      if (Buffer.isBuffer(body)) {
        await archive.store.put(object.name, body, signal);
        this.#soundNames.add(object.name);
        this.#onCopied();
      } else this.#unreadableNames.add(object.storedName);
      this.#isListingStale = true;
    }
    return objects.filter(({ storedName }) => !this.#unreadableNames.has(storedName));
  }

  /** Returns false if the store has failed to delete one, and then schedules the next attempt. */
  async #deleteOriginals(objects: readonly OutdatedObject[], { keys }: KeyUsage): Promise<boolean> {
    const { archive, source, epoch, signal } = this.#term;
    // With the keys in another order, here or on a successor, an object's old name may be its new one.
    const epochs = parseListing(await archive.store.list(epochsFolder(source.clusterId), signal));
    if (epochs.some((each) => each.epoch.number > epoch.number)) {
      throw new Error('a later primary uses the archive, so this one deletes nothing');
    }
    if ((await this.#encryption.keyFile.read()) !== keys) {
      throw new Error('the key file has changed while objects were encrypted anew');
    }
    try {
      for (const object of objects) {
        await this.#encryption.deleteOutdated(object, signal);
        this.#isListingStale = true;
      }
      return true;
    } catch (error) {
      signal.throwIfAborted();
      this.#deletionFailure.note(error);
      this.#deletionDueMs =
        source.environment.clock.monotonicMs() + backoffMs(DELETION_BACKOFF, this.#deletionFailureCount);
      this.#deletionFailureCount += 1;
      return false;
    }
  }
}
