/**
 * Reads the snapshots and the log of a catalog, and checks all that it reads. It holds a few objects in
 * memory at a time.
 */
import { isShiplogError, ShiplogError } from '../base/errors.ts';
import { hex32 } from '../base/integers.ts';
import { type Clock, nextTurn } from '../env/time/clock.ts';
import type { KeyBounds } from '../protocol/key-range.ts';
import type { Batch } from '../protocol/operation.ts';
import { formatPosition } from '../protocol/position.ts';
import { TableDigester } from '../storage/table/check/table-digest.ts';
import type { Catalog, Snapshot } from './catalog.ts';
import { decodeLogObject, type LogContent } from './format/log-object.ts';
import { partsOf } from './format/manifest.ts';
import { damagedObject, missingObject } from './format/object-errors.ts';
import { logFolder, parseListing } from './format/object-names.ts';
import { type ArchivedRow, decodePart } from './format/snapshot-part.ts';
import { coverLog, type LineLogObject, logOnLine } from './log-cover.ts';
import type { ListedObject, ObjectStore } from './object-store.ts';
import { readAhead } from './read-ahead.ts';
import type { RestorePlan } from './restore-plan.ts';
import { OperationCursor } from '../protocol/operation-codec.ts';
import { encodeFrame, FRAME_HEADER_BYTES } from '../storage/wal/frame.ts';

export interface ReaderOptions {
  readonly store: ObjectStore;
  readonly catalog: Catalog;
  readonly signal: AbortSignal;
  /** With a clock, the reader lets the event loop turn before it decodes an object. A node passes its own. */
  readonly clock?: Clock | undefined;
  /** Is called for each part and log object that has arrived. */
  readonly onRead?: ((object: ListedObject) => void) | undefined;
}

export interface LogRange {
  readonly afterLsn: number;
  /** The chain at `afterLsn`. If it is given, the log must continue it. */
  readonly chain?: number | undefined;
  readonly throughLsn: number;
}

/** How many objects may fail at one LSN before the reader gives up. */
const FAILURES_MAX = 8;

export class ArchiveReader {
  readonly #options: ReaderOptions;
  #log: readonly LineLogObject[];

  constructor(options: ReaderOptions) {
    this.#options = options;
    this.#log = options.catalog.log;
  }

  /**
   * Yields a snapshot's rows in the order of their keys' bytes, one array for each part. With `bounds`, it
   * fetches only the parts that overlap them. Without, it checks the table's digest after the last part.
   * @throws ShiplogError `archive-damaged`; the store's errors.
   */
  async *rows(snapshot: Snapshot, bounds?: KeyBounds): AsyncGenerator<readonly ArchivedRow[]> {
    if (bounds !== undefined) {
      for await (const rows of this.#parts(snapshot, bounds)) {
        yield rows.filter(({ key }) => overlaps(bounds, key, key));
      }
      return;
    }
    const digester = new TableDigester();
    for await (const rows of this.#parts(snapshot)) {
      for (const row of rows) digester.add(row.key, row.value, row);
      yield rows;
    }
    const { sha256 } = digester.finish();
    const expected = snapshot.manifest.sha256;
    if (sha256 !== expected) {
      throw damagedObject(snapshot.name, `its rows have the digest ${sha256}, expected ${expected}`);
    }
  }

  /**
   * Yields the batches that lead from a plan's snapshot to its moment.
   * @throws ShiplogError `archive-damaged`, `not-archived`; the store's errors.
   */
  async *replay({ snapshot, throughLsn, throughMs = Infinity }: RestorePlan): AsyncGenerator<Batch> {
    const { lsn, chain } = snapshot.manifest;
    for await (const batch of this.batches({ afterLsn: lsn, chain, throughLsn })) {
      if (batch.wallMs > throughMs) return;
      yield batch;
    }
  }

  /**
   * Yields the batches of a range, each once and in order. The first batch begins before the range if
   * `afterLsn` lies inside a frame. The last one is cut at `throughLsn` (see `cutBatch`).
   *
   * If an object is missing or damaged, the reader lists the log again and takes another object with the same
   * frames. So it survives the joining of small objects.
   * @throws ShiplogError `archive-damaged`, or `not-archived` at a gap; the store's errors.
   */
  async *batches(range: LogRange): AsyncGenerator<Batch> {
    const { store, signal } = this.#options;
    const { throughLsn } = range;
    let { afterLsn, chain } = range;
    /** The objects that have failed since the last batch, by name. */
    const failures = new Map<string, Error>();
    while (afterLsn < throughLsn) {
      const usable = this.#log.filter(({ name }) => !failures.has(name));
      const cover = coverLog(usable, afterLsn, throughLsn);
      if (cover.length === 0 || failures.size >= FAILURES_MAX) {
        throw failures.values().next().value ?? this.#gapAfter(afterLsn);
      }
      for await (const { object, body } of readAhead(store, cover, signal)) {
        await this.#beforeDecoding(object);
        let content: LogContent;
        try {
          content = contentAfter(object, body, { afterLsn, chain });
        } catch (error) {
          if (!isShiplogError(error, 'archive-damaged')) throw error;
          failures.set(object.name, error);
          await this.#listLogAgain();
          break;
        }
        failures.clear();
        chain = content.chainBefore;
        for (const batch of content.batches) {
          yield batch.lastLsn > throughLsn ? cutBatch(batch, throughLsn, chain) : batch;
          if (batch.lastLsn >= throughLsn) return;
          afterLsn = batch.lastLsn;
          chain = batch.chain;
        }
      }
    }
  }

  async *#parts(snapshot: Snapshot, bounds?: KeyBounds): AsyncGenerator<ArchivedRow[]> {
    const { store, signal } = this.#options;
    const parts = partsOf(snapshot.manifest).filter(
      ({ firstKey, lastKey }) =>
        bounds === undefined || overlaps(bounds, Buffer.from(firstKey), Buffer.from(lastKey)),
    );
    for await (const { object, body } of readAhead(store, parts, signal)) {
      if (body === null) throw missingObject(object.name);
      if (body instanceof Error) throw body;
      await this.#beforeDecoding(object);
      yield decodePart(object.name, body, object);
    }
  }

  async #beforeDecoding(object: ListedObject): Promise<void> {
    const { clock, onRead } = this.#options;
    onRead?.(object);
    if (clock !== undefined) await nextTurn(clock);
  }

  /** The line of history stays that of the catalog, so that one read never mixes two branches. */
  async #listLogAgain(): Promise<void> {
    const { store, catalog, signal } = this.#options;
    const listing = await store.list(logFolder(catalog.clusterId), signal);
    this.#log = logOnLine(parseListing(listing), catalog.history);
  }

  #gapAfter(lsn: number): ShiplogError {
    const position = formatPosition(this.#options.catalog.history.positionOf(lsn));
    return new ShiplogError('not-archived', `the archive lacks the log right after ${position}`);
  }
}

function overlaps({ low, high }: KeyBounds, firstKey: Buffer, lastKey: Buffer): boolean {
  return lastKey.compare(low) >= 0 && firstKey.compare(high) < 0;
}

/**
 * Decodes the batches of an object that are on the line and end after `afterLsn`. There is at least one.
 * @throws ShiplogError `archive-damaged`, also if they don't continue `chain`.
 */
function contentAfter(
  object: LineLogObject,
  body: Buffer | Error | null,
  { afterLsn, chain }: Omit<LogRange, 'throughLsn'>,
): LogContent {
  if (body === null) throw missingObject(object.name);
  if (body instanceof Error) throw body;
  const all = decodeLogObject(object, body);
  const chainBefore = all.batches.findLast(({ lastLsn }) => lastLsn <= afterLsn)?.chain ?? all.chainBefore;
  if (chain !== undefined && chainBefore !== chain) {
    const chains = `${hex32(chainBefore)}, expected ${hex32(chain)}`;
    throw damagedObject(object.name, `it continues another log: its chain at LSN ${afterLsn} is ${chains}`);
  }
  const batches = all.batches.filter(({ lastLsn }) => lastLsn > afterLsn && lastLsn <= object.throughLsn);
  if (batches.at(-1)?.lastLsn !== object.throughLsn) {
    throw damagedObject(object.name, `none of its frames ends with its epoch, at LSN ${object.throughLsn}`);
  }
  return { chainBefore, batches };
}

/**
 * Returns the beginning of a batch, through `throughLsn`. The writes of several clients share a frame, so the
 * position of a write may lie inside one.
 *
 * The result has the chain of a frame with only these operations. No log of the cluster has that chain.
 */
function cutBatch(batch: Batch, throughLsn: number, chainBefore: number): Batch {
  const { firstLsn, epochNumber, wallMs } = batch;
  const operationCount = throughLsn - firstLsn + 1;
  const cursor = new OperationCursor(batch.payload);
  for (let index = 0; index < operationCount; index += 1) cursor.next();
  const payload = batch.payload.subarray(0, cursor.end);
  const { chain } = encodeFrame(
    { firstLsn, epochNumber, wallMs, operationCount, payloads: [payload] },
    Buffer.allocUnsafe(FRAME_HEADER_BYTES + payload.length),
    0,
    { chain: chainBefore, seed: 0 },
  );
  return { firstLsn, lastLsn: throughLsn, epochNumber, wallMs, chain, payload };
}
