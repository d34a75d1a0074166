/**
 * Verifies an archive by restoring it. For each span, the first snapshot is loaded into a scratch table, and
 * the whole log is replayed. At each snapshot on the way, the table must have that snapshot's digest, and the
 * snapshot's own parts must have it too. After a problem, the check goes on from the next snapshot.
 */
import { unlessAborted } from '../../base/async/unless-aborted.ts';
import { isShiplogError } from '../../base/errors.ts';
import type { Environment } from '../../env/environment.ts';
import type { Store } from '../../storage/table/store.ts';
import { ArchiveReader } from '../archive-reader.ts';
import type { Catalog, Problem, Snapshot, Span } from '../catalog.ts';
import { decodeEpochObject } from '../format/epoch-object.ts';
import { damagedObject, missingObject } from '../format/object-errors.ts';
import { epochName, logFolder } from '../format/object-names.ts';
import { coverLog } from '../log-cover.ts';
import { type ObjectStore, totalBytes } from '../object-store.ts';
import { byteProgress, type ProgressListener } from './byte-progress.ts';
import { applyLog, openSnapshotTable } from './restored-table.ts';

export interface VerifyOptions {
  readonly store: ObjectStore;
  readonly catalog: Catalog;
  /**
   * A directory on a disk with room for the table. The check works in a subdirectory `table`, which it
   * removes.
   */
  readonly scratchPath: string;
  readonly environment: Pick<Environment, 'disk'>;
  readonly signal: AbortSignal;
  readonly onProgress?: ProgressListener | undefined;
}

export interface ArchiveVerification {
  /** The missing and damaged objects, including those that the catalog knew. Gaps are in the catalog. */
  readonly problems: readonly Problem[];
  /** How many snapshots were found sound. */
  readonly snapshotCount: number;
  /** How many operations of the log were replayed. */
  readonly operationCount: number;
}

/** A snapshot, and the log from there to the next snapshot or to the end of the span. */
interface Stage {
  readonly snapshot: Snapshot;
  readonly throughLsn: number;
}

/** @throws ShiplogError `disk-full`, `store-failed`; the object store's errors; the signal's reason. */
export function verifyArchive(options: VerifyOptions): Promise<ArchiveVerification> {
  return new ArchiveVerifier(options).run();
}

class ArchiveVerifier {
  readonly #options: VerifyOptions;
  readonly #directory: string;
  readonly #stages: readonly Stage[];
  readonly #totalBytes: number;
  readonly #reader: ArchiveReader;
  readonly #problems: Problem[];
  #table: Store | undefined;
  #snapshotCount = 0;
  #operationCount = 0;

  constructor(options: VerifyOptions) {
    const { store, catalog, signal, onProgress } = options;
    this.#options = options;
    this.#directory = `${options.scratchPath}/table`;
    this.#stages = catalog.spans.flatMap(stagesOf);
    this.#totalBytes = totalBytes(
      this.#stages.flatMap(({ snapshot, throughLsn }) => [
        snapshot,
        ...coverLog(catalog.log, snapshot.lsn, throughLsn),
      ]),
    );
    const onRead = byteProgress(this.#totalBytes, onProgress);
    this.#reader = new ArchiveReader({ store, catalog, signal, onRead });
    this.#problems = [...catalog.problems];
  }

  async run(): Promise<ArchiveVerification> {
    await this.#noteProblem(() => this.#checkEpoch());
    try {
      for (const stage of this.#stages) await this.#checkStage(stage);
    } finally {
      await this.#dropTable();
    }
    this.#options.onProgress?.(this.#totalBytes, this.#totalBytes);
    return {
      problems: this.#problems,
      snapshotCount: this.#snapshotCount,
      operationCount: this.#operationCount,
    };
  }

  async #checkEpoch(): Promise<void> {
    const { store, catalog, signal } = this.#options;
    if (catalog.history.current === undefined) return;
    const name = epochName(catalog.clusterId, catalog.history.current);
    const body = await store.get(name, signal);
    if (body === null) throw missingObject(name);
    decodeEpochObject(name, body);
  }

  async #checkStage({ snapshot, throughLsn }: Stage): Promise<void> {
    const isReached =
      this.#table?.applied.lsn === snapshot.lsn && (await this.#noteProblem(() => this.#compare(snapshot)));
    const isSound = await this.#noteProblem(() => (isReached ? this.#read(snapshot) : this.#load(snapshot)));
    if (isSound) this.#snapshotCount += 1;
    if (!isReached && !isSound) {
      await this.#dropTable();
      return;
    }
    const table = this.#table!;
    const batches = this.#reader.batches({ afterLsn: snapshot.lsn, chain: table.applied.chain, throughLsn });
    await this.#noteProblem(() => applyLog(table, batches));
    this.#operationCount += table.applied.lsn - snapshot.lsn;
  }

  /** Checks that the scratch table equals the snapshot. */
  async #compare({ name, manifest }: Snapshot): Promise<void> {
    const { signal } = this.#options;
    const { begun, digest } = this.#table!.beginDigest();
    await unlessAborted(Promise.all([begun, digest]), signal);
    signal.throwIfAborted();
    const found = await digest;
    if (found.sha256 === manifest.sha256 && found.chain === manifest.chain) return;
    throw damagedObject(
      name,
      `the log leads to ${found.rowCount} rows with the digest ${found.sha256} and the chain ${found.chain}, ` +
        `expected ${manifest.rowCount} with ${manifest.sha256} and ${manifest.chain}`,
    );
  }

  /** Reads all parts of a snapshot, which makes the reader check them. */
  async #read(snapshot: Snapshot): Promise<void> {
    const parts = this.#reader.rows(snapshot);
    while ((await parts.next()).done !== true) continue;
  }

  async #load(snapshot: Snapshot): Promise<void> {
    await this.#dropTable();
    await this.#options.environment.disk.makeDirectory(this.#directory);
    this.#table = await openSnapshotTable(this.#reader, snapshot, {
      databasePath: `${this.#directory}/store.sqlite`,
      clusterId: this.#options.catalog.clusterId,
    });
    await this.#compare(snapshot);
  }

  async #dropTable(): Promise<void> {
    this.#table?.endDigests();
    await this.#table?.close();
    this.#table = undefined;
    await this.#options.environment.disk.remove(this.#directory);
  }

  /** Runs a check, and notes what it finds wrong with the archive. Returns whether the check passed. */
  async #noteProblem(check: () => Promise<unknown>): Promise<boolean> {
    try {
      await check();
      return true;
    } catch (error) {
      if (!isShiplogError(error, 'archive-damaged') && !isShiplogError(error, 'not-archived')) throw error;
      const { object = logFolder(this.#options.catalog.clusterId) } = error.extra as { object?: string };
      this.#problems.push({ name: object, message: error.message });
      return false;
    }
  }
}

function stagesOf({ snapshots, throughLsn }: Span): Stage[] {
  return snapshots.map((snapshot, index) => ({
    snapshot,
    throughLsn: snapshots[index + 1]?.lsn ?? throughLsn,
  }));
}
