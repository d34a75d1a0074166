/** Restores a moment from an archive as the data directory of a new cluster. */
import { isShiplogError } from '../../base/errors.ts';
import { toClusterTime, toTimeOfDay } from '../../protocol/clock-correction.ts';
import type { Moment } from '../../protocol/moment.ts';
import type { Position } from '../../protocol/position.ts';
import { type RestoreEnvironment, type RestoredState, restoreInto } from '../../storage/directory/restore.ts';
import { ArchiveReader } from '../archive-reader.ts';
import { buildCatalog, type Catalog } from '../catalog.ts';
import { parseListing, snapshotFolder } from '../format/object-names.ts';
import type { ObjectStore } from '../object-store.ts';
import { ambiguityOf, planRestore, type RestorePlan, spanOf } from '../restore-plan.ts';
import { byteProgress, type ProgressListener } from './byte-progress.ts';
import { translateMoment } from './resolve-moment.ts';
import { writeTable } from './write-table.ts';
import type { Environment } from '../../env/environment.ts';

export interface RestoreSource {
  readonly environment: Pick<Environment, 'clock' | 'disk' | 'random'>;
  readonly store: ObjectStore;
  readonly catalog: Catalog;
  /** By default, the archive's last write is restored. */
  readonly moment?: Moment | undefined;
  readonly signal: AbortSignal;
  readonly onProgress?: ProgressListener | undefined;
}

export interface RestoreOptions extends RestoreSource, Pick<RestoreEnvironment, 'logger'> {
  /** The data directory. It must be empty or absent. */
  readonly path: string;
}

export interface RestoredTable extends RestoredState, Pick<RestoredArchive, 'wallMs' | 'rowCount'> {}

/** Provides an empty place for a database, and has `write` fill it. Each attempt of a restore calls it. */
export type TablePlace = (
  write: (target: { readonly databasePath: string; readonly clusterId: string }) => Promise<RestoredTable>,
) => Promise<RestoredTable>;

export interface RestoredArchive {
  /** The id of the new cluster. */
  readonly clusterId: string;
  /** The position of the last restored write. */
  readonly position: Position;
  /** The time of that write, or the snapshot's time if no log was replayed. */
  readonly wallMs: number;
  /** The number of rows, including those whose deadline has passed. */
  readonly rowCount: number;
  /** Sentences for the operator, about a damaged snapshot that was passed over or an ambiguous time. */
  readonly warnings: readonly string[];
}

/** Restores a moment as a data directory: see `restoreTable` and `restoreInto`. */
export async function restoreArchive(options: RestoreOptions): Promise<RestoredArchive> {
  const { clusterId, history, lsn, wallMs, rowCount, warnings } = await restoreTable(options, (write) =>
    restoreInto(options.path, options, write),
  );
  return { clusterId, position: history.positionOf(lsn), wallMs, rowCount, warnings };
}

/**
 * Restores the table of a moment. If its snapshot turns out to be damaged, the restore begins again
 * with an earlier one that leads to the same moment.
 * @throws ShiplogError `not-archived`, `archive-damaged`, `data-directory-invalid`, `disk-full`; the object
 * store's errors; the signal's reason.
 */
export async function restoreTable(
  options: RestoreSource,
  place: TablePlace,
): Promise<RestoredTable & Pick<RestoredArchive, 'warnings'>> {
  const moment = await translateMoment(options);
  const warnings: string[] = [];
  // Each round has one snapshot less than the previous one.
  for (let { catalog } = options; ;) {
    const plan = planRestore(catalog, moment);
    try {
      const restored = await restorePlan(plan, options, place);
      const ambiguity = ambiguityOf(catalog, plan);
      return { ...restored, warnings: ambiguity === undefined ? warnings : [...warnings, ambiguity] };
    } catch (error) {
      if (!isShiplogError(error, 'archive-damaged')) throw error;
      const folder = snapshotFolder(catalog.clusterId, plan.snapshot);
      if (!String(error.extra['object']).startsWith(folder)) throw error;
      catalog = buildCatalog({
        ...catalog,
        manifests: new Map(catalog.manifests).set(plan.snapshot.name, error),
      });
      if (spanOf(catalog, moment) === undefined) throw error;
      warnings.push(`an earlier snapshot was used instead of a bad one: ${error.message}`);
    }
  }
}

async function restorePlan(
  plan: RestorePlan,
  options: RestoreSource,
  place: TablePlace,
): Promise<RestoredTable> {
  const { store, catalog, signal, onProgress } = options;
  const usedEpochNumber = await highestEpochNumber(store, signal);
  const newReader = (): ArchiveReader =>
    new ArchiveReader({ store, catalog, signal, onRead: byteProgress(plan.sizeBytes, onProgress) });
  const restored = await place(async (target) => {
    const { disk } = options.environment;
    const { state, rowCount, lastWallMs } = await writeTable({ disk, newReader, plan, target, signal });
    signal.throwIfAborted();
    const wallMs = lastWallMs ?? plan.snapshot.wallMs;
    return { ...state, wallMs, rowCount, time: inheritedTime(options, wallMs), usedEpochNumber };
  });
  onProgress?.(plan.sizeBytes, plan.sizeBytes);
  return { ...restored, wallMs: toTimeOfDay(catalog.corrections, restored.wallMs) };
}

/** All clusters in the store count, because clients may have used an earlier restore of the same backup. */
async function highestEpochNumber(store: ObjectStore, signal: AbortSignal): Promise<number> {
  const objects = parseListing(await store.list('', signal));
  return objects.reduce((highest, { epoch }) => Math.max(highest, epoch.number), 0);
}

/**
 * Returns the offset of the archived cluster's time, if that offset has not closed by now. A restore of a
 * moment before a correction leaves that correction behind.
 */
function inheritedTime(
  { catalog, moment, environment }: RestoreSource,
  restoredMs: number,
): RestoredState['time'] {
  const clockCorrections = catalog.corrections.filter(
    ({ fromMs }) => moment === undefined || fromMs <= restoredMs,
  );
  const wallMs = environment.clock.wallMs();
  const clockAheadMs = wallMs - toClusterTime(clockCorrections, wallMs);
  return clockAheadMs === 0 ? undefined : { clockAheadMs, clockCorrections };
}
