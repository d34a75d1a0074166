/**
 * The part of the archive that lies in this node's own history. After a failover the archive may hold writes
 * that the cluster has lost, so the node's epochs decide what counts.
 */
import { AssertionError } from 'node:assert';
import { ShiplogError, isShiplogError, messageOf } from '../../base/errors.ts';
import type { KeyBounds } from '../../protocol/key-range.ts';
import type { Batch } from '../../protocol/operation.ts';
import type { StoredRow } from '../../protocol/row.ts';
import { copyValue } from '../../protocol/value.ts';
import type { Clock } from '../../env/time/clock.ts';
import type { Engine } from '../../storage/engine.ts';
import { ArchiveReader } from '../../archive/archive-reader.ts';
import type { Catalog } from '../../archive/catalog.ts';
import type { ArchivedRow } from '../../archive/format/snapshot-part.ts';
import { loadCatalog } from '../../archive/load-catalog.ts';
import { coverLog } from '../../archive/log-cover.ts';
import type { ObjectStore } from '../../archive/object-store.ts';
import type { LogSpan } from './log-spans.ts';

export interface ArchivedPastOptions {
  readonly store: ObjectStore;
  readonly engine: Pick<Engine, 'clusterId' | 'history'>;
  readonly clock: Clock;
  readonly signal: AbortSignal;
}

export interface PastSnapshot {
  readonly lsn: number;
  /** No operation up to `lsn` is later than this time. */
  readonly wallMs: number;
  /** Yields the rows within `bounds`, a few MiB at a time. */
  rows(bounds: KeyBounds): AsyncIterable<readonly ArchivedRow[]>;
}

export interface LogPiece extends LogSpan {
  /** No operation of the piece is later than this time. */
  readonly wallMs: number;
}

/** Every call can throw a ShiplogError with the code `archive-damaged`, `archive-key-needed` or `archive-failed`. */
export class ArchivedPast {
  /** The snapshots, oldest first. */
  readonly snapshots: readonly PastSnapshot[];
  readonly pieces: readonly LogPiece[];
  readonly #options: ArchivedPastOptions;
  #catalog: Catalog;

  private constructor(options: ArchivedPastOptions, catalog: Catalog) {
    this.#options = options;
    this.#catalog = catalog;
    this.snapshots = catalog.snapshots.map((snapshot) => ({
      lsn: snapshot.lsn,
      wallMs: snapshot.fromMs,
      rows: (bounds) => this.#read((reader) => reader.rows(snapshot, bounds)),
    }));
    this.pieces = catalog.log.map(({ firstLsn, throughLsn, wallMs }) => ({
      afterLsn: firstLsn - 1,
      throughLsn,
      wallMs,
    }));
  }

  static async open(options: ArchivedPastOptions): Promise<ArchivedPast> {
    return new ArchivedPast(options, await catalogOf(options));
  }

  /** @throws ShiplogError `not-archived` at a gap. */
  async *batches(span: LogSpan): AsyncGenerator<Batch> {
    const coveredLsn = coverLog(this.#catalog.log, span.afterLsn, span.throughLsn).at(-1)?.throughLsn ?? 0;
    // During a long request, log moves from the node to the archive.
    if (coveredLsn < span.throughLsn) this.#catalog = await catalogOf(this.#options, this.#catalog);
    yield* this.#read((reader) => reader.batches(span));
  }

  async *#read<Item>(read: (reader: ArchiveReader) => AsyncIterable<Item>): AsyncGenerator<Item> {
    try {
      yield* read(new ArchiveReader({ ...this.#options, catalog: this.#catalog }));
    } catch (error) {
      throw archiveErrorOf(error);
    }
  }
}

export function storedRowOf({ value, lsn, expiresAtMs, isBinary }: ArchivedRow): StoredRow {
  return { value: copyValue(value, 0, value.length, isBinary), lsn, expiresAtMs };
}

async function catalogOf(
  { store, engine, clock, signal }: ArchivedPastOptions,
  earlier?: Catalog,
): Promise<Catalog> {
  const { clusterId, history } = engine;
  try {
    return await loadCatalog(store, clusterId, { signal, clock, history, manifests: earlier?.manifests });
  } catch (error) {
    throw archiveErrorOf(error);
  }
}

/** Gives the error of a store a code, so that the client sees its message. */
function archiveErrorOf(cause: unknown): unknown {
  if (isShiplogError(cause) || cause instanceof AssertionError) return cause;
  return new ShiplogError('archive-failed', messageOf(cause), { cause });
}
