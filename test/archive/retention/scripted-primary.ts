/**
 * A primary that archives exactly what a test says, and remembers its whole log. It needs no node, so weeks
 * of history take milliseconds.
 */
import { expect } from 'chai';
import type { ArchiveOptions } from '../../../lib/archive/archive-options.ts';
import type { Catalog, Snapshot } from '../../../lib/archive/catalog.ts';
import { encodeEpochObject } from '../../../lib/archive/format/epoch-object.ts';
import { type EncodedObject, markName } from '../../../lib/archive/format/object-names.ts';
import { encodeSnapshot } from '../../../lib/archive/format/snapshot-encoder.ts';
import { loadCatalog } from '../../../lib/archive/load-catalog.ts';
import { ArchiveCleaner, type CleanerOptions } from '../../../lib/archive/retention/archive-cleaner.ts';
import { ObjectChecker } from '../../../lib/archive/retention/object-checker.ts';
import { SILENT_LOGGER } from '../../../lib/env/observe/logger.ts';
import { EpochHistory, type EpochRef } from '../../../lib/protocol/epoch-history.ts';
import type { Moment } from '../../../lib/protocol/moment.ts';
import { encodeOperations } from '../../../lib/protocol/operation-codec.ts';
import type { Batch } from '../../../lib/protocol/operation.ts';
import { encodeFrame, FRAME_HEADER_BYTES } from '../../../lib/storage/wal/frame.ts';
import { FakeClock } from '../../support/fake-clock.ts';
import { testEpoch } from '../../support/log-writer.ts';
import { MemoryObjectStore } from '../../support/memory-object-store.ts';
import { encodeLogObject } from '../encode-log-object.ts';
import { applyBatch, atTime, NEVER_ABORTED, restoreInMemory, type Table } from '../restore-in-memory.ts';

export const HOUR_MS = 3_600_000;
export const DAY_MS = 24 * HOUR_MS;
export const CLUSTER_ID = 'c'.repeat(32);

/** So small that a few rows make several parts. */
const PART_BYTES = 60;

export class ScriptedPrimary {
  readonly store: MemoryObjectStore;
  readonly clock: FakeClock;
  readonly history: EpochHistory;
  /** Is called for each object that this primary stores. */
  onStored: (object: EncodedObject) => void = () => {};
  /** Each batch has one operation, so the batch of an LSN is at the index before it. */
  readonly #batches: Batch[];
  #uploadedLsn: number;

  /** Founds a cluster whose archive has its epoch, its first write and a snapshot. */
  static async found(): Promise<ScriptedPrimary> {
    const primary = new ScriptedPrimary(testEpoch(1), undefined, 0);
    await primary.snapshot();
    return primary;
  }

  private constructor(epoch: EpochRef, parent: ScriptedPrimary | undefined, forkLsn: number) {
    this.store = parent?.store ?? new MemoryObjectStore();
    this.clock = parent?.clock ?? new FakeClock();
    this.#batches = parent === undefined ? [] : parent.#batches.slice(0, forkLsn);
    this.#uploadedLsn = forkLsn;
    const inherited = parent?.history.through(forkLsn) ?? EpochHistory.EMPTY;
    this.history = inherited.opened(epoch, { lsn: forkLsn, chain: this.#chainAt(forkLsn) });
    this.#put(encodeEpochObject(CLUSTER_ID, this.history));
    this.write('epoch', epoch.id);
  }

  get lsn(): number {
    return this.#batches.length;
  }

  get epoch(): EpochRef {
    return this.history.current!;
  }

  /** Returns the primary of another epoch, which has this one's log through `forkLsn`. */
  successor(epoch: EpochRef, forkLsn = this.lsn): ScriptedPrimary {
    return new ScriptedPrimary(epoch, this, forkLsn);
  }

  /** Appends a write to the log without uploading it. */
  append(key = `key${this.lsn % 5}`, value = `${this.epoch.number}-${this.lsn}`): void {
    const payload = encodeOperations([{ kind: 'put', key, value }]);
    const frame = { firstLsn: this.lsn + 1, epochNumber: this.epoch.number, wallMs: this.clock.wallMs() };
    const { chain } = encodeFrame(
      { ...frame, operationCount: 1, payloads: [payload] },
      Buffer.allocUnsafe(FRAME_HEADER_BYTES + payload.length),
      0,
      { chain: this.#chainAt(this.lsn), seed: 0 },
    );
    this.#batches.push({ ...frame, lastLsn: frame.firstLsn, chain, payload });
  }

  /** Uploads the log after `afterLsn` as one object, and returns its name. */
  upload(afterLsn = this.#uploadedLsn): string {
    const content = { chainBefore: this.#chainAt(afterLsn), batches: this.#batches.slice(afterLsn) };
    this.#uploadedLsn = this.lsn;
    return this.#put(encodeLogObject(CLUSTER_ID, this.epoch, content));
  }

  /** Appends a write and uploads it. Returns the object's name. */
  write(key?: string, value?: string): string {
    this.append(key, value);
    return this.upload();
  }

  mark(): string {
    const mark = { epoch: this.epoch, lsn: this.lsn, wallMs: this.clock.wallMs() - 1 };
    return this.#put({ name: markName(CLUSTER_ID, mark), body: Buffer.alloc(0) });
  }

  /** Uploads a snapshot. Returns the names of its parts, and last that of its manifest. */
  async snapshot({ isFinished = true } = {}): Promise<string[]> {
    const { lsn, history } = this;
    const wallMs = this.clock.wallMs();
    const point = { clusterId: CLUSTER_ID, lsn, chain: this.#chainAt(lsn), history, wallMs };
    const rows = [...this.tableAt()]
      .map(([key, value]) => ({ key, value, lsn, expiresAtMs: null }))
      .toSorted((one, other) => (one.key < other.key ? -1 : 1));
    const objects: EncodedObject[] = [];
    for await (const object of encodeSnapshot(point, rows, { partBytes: PART_BYTES })) objects.push(object);
    return objects.slice(0, isFinished ? undefined : -1).map((object) => this.#put(object));
  }

  /** Writes once an hour, and takes a snapshot at the end of each day. */
  async work(dayCount: number): Promise<void> {
    for (let hour = 1; hour <= 24 * dayCount; hour += 1) {
      await this.clock.advance(HOUR_MS);
      this.write();
      if (hour % 24 === 0) await this.snapshot();
    }
  }

  tableAt(moment?: Moment): Table {
    const table: Table = new Map();
    for (const batch of this.#batches) {
      if (moment?.kind === 'time' && batch.wallMs > moment.wallMs) break;
      if (moment?.kind === 'position' && batch.lastLsn > moment.position.lsn) break;
      applyBatch(table, batch);
    }
    return table;
  }

  positionOf(lsn: number): Moment {
    return { kind: 'position', position: this.history.positionOf(lsn) };
  }

  catalog(): Promise<Catalog> {
    return loadCatalog(this.store, CLUSTER_ID, { signal: NEVER_ABORTED });
  }

  async snapshots(): Promise<readonly Snapshot[]> {
    return (await this.catalog()).snapshots;
  }

  /** Checks that a moment restores to the table that this primary had then. */
  async expectRestorable(moment?: Moment, catalog?: Catalog): Promise<void> {
    const restored = await restoreInMemory(this.store, catalog ?? (await this.catalog()), moment);
    expect(restored, JSON.stringify(moment)).to.deep.equal(this.tableAt(moment));
  }

  /** Checks the first and the last time and position of every span, and one in between. */
  async expectOffersHold(catalog: Catalog): Promise<void> {
    for (const { fromLsn, throughLsn, fromMs, throughMs } of catalog.spans) {
      const lsns = [fromLsn, Math.floor((fromLsn + throughLsn) / 2), throughLsn];
      const times = fromMs > throughMs ? [] : [fromMs, Math.floor((fromMs + throughMs) / 2), throughMs];
      const moments = [...lsns.map((lsn) => this.positionOf(lsn)), ...times.map(atTime)];
      for (const moment of moments) await this.expectRestorable(moment, catalog);
    }
  }

  /** By default the archive keeps a week, and has no size bound. */
  cleanerOptions(options: Partial<ArchiveOptions> = {}): CleanerOptions {
    const { store, clock, epoch } = this;
    const archive = { store, intervalMs: 10_000, retentionMs: 7 * DAY_MS, sizeBytesMax: undefined };
    return {
      archive: { ...archive, ...options },
      clusterId: CLUSTER_ID,
      epoch,
      clock,
      nowMs: () => clock.wallMs(),
      logger: SILENT_LOGGER,
      checker: new ObjectChecker(options.store ?? store, clock, SILENT_LOGGER),
    };
  }

  /** Returns a function that makes one pass of this primary's retention. */
  cleaner(options: Partial<ArchiveOptions> = {}): () => ReturnType<ArchiveCleaner['pass']> {
    const cleaner = new ArchiveCleaner(this.cleanerOptions(options));
    return () => this.clock.until(cleaner.pass(NEVER_ABORTED));
  }

  #chainAt(lsn: number): number {
    return this.#batches[lsn - 1]?.chain ?? 0;
  }

  #put(object: EncodedObject): string {
    this.store.objects.set(object.name, object.body);
    this.onStored(object);
    return object.name;
  }
}

export function flipLastByte(store: MemoryObjectStore, name: string): void {
  const body = store.objects.get(name)!;
  body[body.length - 1]! ^= 1;
}
