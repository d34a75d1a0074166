/** Reads objects back from the store for retention and for audits, and remembers the damaged ones. */
import { isShiplogError } from '../../base/errors.ts';
import { hex32 } from '../../base/integers.ts';
import type { Logger } from '../../env/observe/logger.ts';
import { type Clock, nextTurn } from '../../env/time/clock.ts';
import { buildCatalog, type Catalog, type Snapshot } from '../catalog.ts';
import { sha256Of } from '../format/envelope.ts';
import { decodeLogObject } from '../format/log-object.ts';
import { decodeManifest, partsOf } from '../format/manifest.ts';
import { damagedObject, missingObject } from '../format/object-errors.ts';
import type { LogObject } from '../format/object-names.ts';
import { getOrDamage, type ObjectStore } from '../object-store.ts';
import { readAhead } from '../read-ahead.ts';
import type { DecodedLogObject } from './join-log.ts';
import type { WidestLogObject } from './redundant-objects.ts';

type Body = Awaited<ReturnType<typeof getOrDamage>>;
type Part = ReturnType<typeof partsOf>[number];

interface Damage {
  readonly message: string;
  /** Reads the object again. It is undefined if the object is sound in itself. */
  readonly isMended: ((signal: AbortSignal) => Promise<boolean>) | undefined;
}

/** Every method throws the store's errors. A store that fails says nothing about its objects. */
export class ObjectChecker {
  readonly #store: ObjectStore;
  readonly #clock: Clock;
  readonly #logger: Logger;
  /** The findings by the names of log objects and manifests. */
  readonly #damage = new Map<string, Damage>();
  #verifiedSnapshotName: string | undefined;

  constructor(store: ObjectStore, clock: Clock, logger: Logger) {
    this.#store = store;
    this.#clock = clock;
    this.#logger = logger;
  }

  /** The log objects that have failed a check, and the manifests of the snapshots that have. */
  get damaged(): ReadonlySet<string> {
    return new Set(this.#damage.keys());
  }

  /** The message of the damage that was found last. */
  get latestDamage(): string | undefined {
    return [...this.#damage.values()].at(-1)?.message;
  }

  /** Returns what a catalog can restore without the objects that are known to be damaged. */
  withoutDamage(catalog: Catalog): Catalog {
    if (this.#damage.size === 0) return catalog;
    const objects = catalog.objects.filter(({ kind, name }) => kind !== 'log' || !this.#damage.has(name));
    const manifests = new Map(catalog.manifests);
    for (const [name, { message }] of this.#damage) {
      if (manifests.has(name)) manifests.set(name, new Error(message));
    }
    return buildCatalog({ ...catalog, objects, manifests });
  }

  /** Forgets the damage of the objects that are gone, or that an operator has put back from a copy. */
  async forgetMended({ objects }: Catalog, signal: AbortSignal): Promise<void> {
    for (const [name, { isMended }] of this.#damage) {
      const isListed = objects.some((object) => object.name === name);
      if (!isListed || (await isMended?.(signal)) === true) this.#damage.delete(name);
    }
  }

  /** Returns whether every part of a snapshot has the SHA-256 that its manifest gives. */
  async verifySnapshot(snapshot: Snapshot, signal: AbortSignal): Promise<boolean> {
    if (snapshot.name === this.#verifiedSnapshotName) return true;
    for await (const { object, body } of readAhead(this.#store, partsOf(snapshot.manifest), signal)) {
      await nextTurn(this.#clock);
      if (!this.#isSoundPart(snapshot, object, body)) return false;
    }
    this.#verifiedSnapshotName = snapshot.name;
    return true;
  }

  /** Notes damage of one part. An absent part may have expired, which the next listing tells. */
  async verifyPart(snapshot: Snapshot, part: Part, signal: AbortSignal): Promise<void> {
    const body = await this.#get(part.name, signal);
    if (body !== null) this.#isSoundPart(snapshot, part, body);
  }

  async verifyManifest({ name }: Snapshot, signal: AbortSignal): Promise<void> {
    await this.#decode(name, await this.#get(name, signal), (body) => decodeManifest(name, body));
  }

  async verifyLog(object: LogObject, signal: AbortSignal): Promise<void> {
    await this.#decodeLog(object, await this.#get(object.name, signal));
  }

  /** Returns the pieces whose frames the object really holds, as their chains prove. */
  async verifyPieces({ object, pieces }: WidestLogObject, signal: AbortSignal): Promise<LogObject[]> {
    const whole = await this.#decodeLog(object, await this.#get(object.name, signal));
    if (whole === undefined) return [];
    const chains = new Map(whole.batches.map(({ lastLsn, chain }) => [lastLsn, chain]));
    return pieces.filter(({ name, lastLsn, chain }) => {
      if (chains.get(lastLsn) === chain) return true;
      const reason = `it is of another log: ${object.name} has no chain ${hex32(chain)} at LSN ${lastLsn}`;
      this.#note(name, damagedObject(name, reason));
      return false;
    });
  }

  /** Yields the content of log objects, and leaves out those that are damaged or gone. */
  async *readLog(objects: readonly LogObject[], signal: AbortSignal): AsyncGenerator<DecodedLogObject> {
    for await (const { object, body } of readAhead(this.#store, objects, signal)) {
      const decoded = await this.#decodeLog(object, body);
      if (decoded !== undefined) yield decoded;
    }
  }

  #get(name: string, signal: AbortSignal): Promise<Body> {
    return getOrDamage(this.#store, name, signal);
  }

  #isSoundPart(snapshot: Snapshot, { name, sha256 }: Part, body: Body): boolean {
    if (digestOf(body) === sha256) return true;
    const reason = 'its SHA-256 is not the one in the manifest';
    const error = Buffer.isBuffer(body) ? damagedObject(name, reason) : (body ?? missingObject(name));
    this.#note(snapshot.name, error, async (later) => digestOf(await this.#get(name, later)) === sha256);
    return false;
  }

  #decodeLog(object: LogObject, body: Body): Promise<DecodedLogObject | undefined> {
    return this.#decode(object.name, body, (bytes) => ({ object, ...decodeLogObject(object, bytes) }));
  }

  /** An absent object is no damage: another primary may have joined it. The next listing tells. */
  async #decode<Content>(
    name: string,
    body: Body,
    decode: (body: Buffer) => Content,
  ): Promise<Content | undefined> {
    if (body === null) return undefined;
    await nextTurn(this.#clock);
    try {
      if (body instanceof Error) throw body;
      return decode(body);
    } catch (error) {
      if (!isShiplogError(error, 'archive-damaged')) throw error;
      const damagedDigest = digestOf(body);
      this.#note(name, error, async (later) => digestOf(await this.#get(name, later)) !== damagedDigest);
      return undefined;
    }
  }

  #note(name: string, { message }: Error, isMended?: Damage['isMended']): void {
    this.#damage.set(name, { message, isMended });
    this.#logger.error('found damage in the archive', { url: this.#store.url, reason: message });
  }
}

function digestOf(body: Body): string | undefined {
  return Buffer.isBuffer(body) ? sha256Of(body) : undefined;
}
