/** Verifies snapshot files and restores backups. The caller switches the node to the new database. */
import { dirname } from 'node:path';
import type { LogPoint } from '../../protocol/epoch-history.ts';
import { assert, isShiplogError, ShiplogError } from '../../base/errors.ts';
import { isId } from '../../base/id.ts';
import { MIB } from '../../base/limits.ts';
import { type Disk, writeFully } from '../../env/disk/disk.ts';
import { type AppliedRecord, stateOf } from '../sqlite/applied-record.ts';
import { TrailerCheck, pageBytesIn, removeTrailer } from '../sqlite/copy/snapshot-trailer.ts';
import { StoreThread } from '../sqlite/store-thread.ts';
import type { AppliedState } from '../table/store.ts';

/** The position, cluster and epoch that the sender announced for a snapshot. */
export interface ExpectedSnapshot extends LogPoint {
  readonly isScanned?: boolean;
  readonly clusterId: string;
  readonly epoch: { readonly number: number; readonly id: string };
}

/** Verifies snapshots in a worker thread, which the constructor starts. */
export class SnapshotVerifier {
  readonly #thread = new StoreThread('install');

  /**
   * Removes the trailer of a snapshot file, and checks every page. Also checks that the key index matches the rows.
   * @param expected what the sender announced. The caller must then have verified the download's SHA-256, which
   * proves that the file is as the sender made it. So the slow check of the key index is skipped, and so is that of
   * the pages if the sender has made it.
   * @returns the log position and epoch history stored in the file.
   * @throws ShiplogError `data-directory-invalid` if the file is not a Shiplog database, is damaged, or
   * differs from `expected`.
   */
  async verify(path: string, expected?: ExpectedSnapshot): Promise<AppliedState> {
    await removeTrailer(path);
    const check = expected === undefined ? 'all' : expected.isScanned === true ? 'schema' : 'pages';
    const state = stateOf(await this.#thread.call('verifyFile', { path, check }));
    if (expected !== undefined) assertExpected(path, state, expected);
    return state;
  }

  close(): Promise<void> {
    return this.#thread.close();
  }
}

function assertExpected(path: string, state: AppliedState, expected: ExpectedSnapshot): void {
  const epoch = state.history.epochAt(state.lsn);
  const got =
    `cluster ${state.clusterId}, LSN ${state.lsn}, chain ${state.chain}, ` +
    `epoch ${epoch?.number ?? 0}.${epoch?.id ?? ''}`;
  const wanted =
    `cluster ${expected.clusterId}, LSN ${expected.lsn}, chain ${expected.chain}, ` +
    `epoch ${expected.epoch.number}.${expected.epoch.id}`;
  if (got !== wanted) {
    throw new ShiplogError(
      'data-directory-invalid',
      `${path} is not the snapshot that was announced: it holds ${got}, expected ${wanted}`,
    );
  }
}

export interface RestoreSnapshotOptions {
  readonly disk: Disk;
  readonly snapshotPath: string;
  /** The path of the new database. No file may exist there yet. */
  readonly databasePath: string;
  /** The id of the new cluster. */
  readonly clusterId: string;
}

/**
 * Checks that a file is a backup that this release can read. `restoreSnapshot` checks its content.
 * @throws ShiplogError `data-directory-invalid`.
 */
export async function identifyBackup(disk: Disk, path: string): Promise<void> {
  const thread = new StoreThread('install');
  try {
    await thread.call('identifyFile', { path });
  } catch (error) {
    // A flipped bit can make a backup look like a foreign file, or like one of a newer release.
    const entry = await disk.describe(path);
    if (entry?.kind === 'file' && pageBytesIn(entry.sizeBytes) < entry.sizeBytes) {
      await readBackup(disk, path);
    }
    throw error;
  } finally {
    await thread.close();
  }
}

/**
 * Makes all checks of a restore, without a copy.
 * @throws ShiplogError `data-directory-invalid`.
 */
export async function verifyBackup(
  disk: Disk,
  path: string,
): Promise<{ readonly state: AppliedState; readonly hasChecksum: boolean }> {
  await identifyBackup(disk, path);
  const { hasTrailer } = await readBackup(disk, path);
  const thread = new StoreThread('install');
  try {
    return {
      state: stateOf(await thread.call('verifyFile', { path, check: 'all' })),
      hasChecksum: hasTrailer,
    };
  } finally {
    await thread.close();
  }
}

/**
 * Copies a backup to create the database of a new cluster, with the same rows and log position. The backup
 * file is not changed.
 * @throws ShiplogError `data-directory-invalid`, `disk-full`.
 */
export async function restoreSnapshot(options: RestoreSnapshotOptions): Promise<AppliedState> {
  const { disk, snapshotPath, databasePath, clusterId } = options;
  assert(isId(clusterId), `cluster id ${clusterId} is not 32 hex digits`);
  if (await disk.exists(databasePath)) {
    throw new ShiplogError(
      'data-directory-invalid',
      `${databasePath} exists already: restore into an empty data directory`,
    );
  }
  const temporary = `${databasePath}.part`;
  // Remove the files of an earlier attempt: SQLite would replay a left-over journal into the new copy.
  for (const suffix of ['', '-journal', '-wal', '-shm']) await disk.remove(temporary + suffix);
  await writeFile(disk, temporary, (write) => readBackup(disk, snapshotPath, write));
  // If the backup is the database of a killed node, its -wal file holds the last transactions.
  if (await disk.exists(`${snapshotPath}-wal`)) {
    await writeFile(disk, `${temporary}-wal`, (write) => readFile(disk, `${snapshotPath}-wal`, write));
  }
  const state = stateOf(await adopt(temporary, options));
  await disk.rename(temporary, databasePath);
  await disk.syncDirectory(dirname(databasePath));
  return state;
}

async function adopt(
  path: string,
  { snapshotPath, clusterId }: RestoreSnapshotOptions,
): Promise<AppliedRecord> {
  const thread = new StoreThread('install');
  try {
    await thread.call('verifyFile', { path, check: 'all' }).catch(async (error: unknown) => {
      // If the backup has the damage too, the error should name the backup.
      if (isShiplogError(error, 'data-directory-invalid')) {
        await thread.call('verifyFile', { path: snapshotPath, check: 'all' });
      }
      throw error;
    });
    return await thread.call('adoptFile', { path, clusterId });
  } finally {
    await thread.close();
  }
}

/** Takes the next bytes of a file. They are valid only until it resolves. */
type Consumer = (piece: Buffer) => Promise<void>;

/**
 * Reads a backup once, for both its check and its copy.
 * @throws ShiplogError `data-directory-invalid` if the file has changed since it was saved.
 */
async function readBackup(disk: Disk, path: string, onPages?: Consumer): Promise<TrailerCheck> {
  const entry = await disk.describe(path);
  const check = new TrailerCheck(path, entry?.kind === 'file' ? entry.sizeBytes : 0);
  await readFile(disk, path, async (piece) => {
    const pages = check.take(piece);
    await onPages?.(pages);
  });
  check.finish();
  return check;
}

async function readFile(disk: Disk, path: string, consume: Consumer): Promise<void> {
  const file = await disk.open(path, { mode: 'read' });
  try {
    const piece = Buffer.allocUnsafe(MIB);
    for (let offset = 0, count; (count = await file.readAt(offset, piece)) > 0; offset += count) {
      await consume(piece.subarray(0, count));
    }
  } finally {
    await file.close();
  }
}

async function writeFile(
  disk: Disk,
  path: string,
  fill: (write: Consumer) => Promise<unknown>,
): Promise<void> {
  const file = await disk.open(path, { mode: 'create' });
  try {
    let offset = 0;
    await fill(async (piece) => {
      await writeFully(file, offset, piece);
      offset += piece.length;
    });
    await file.sync();
  } finally {
    await file.close();
  }
}
