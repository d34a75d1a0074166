/**
 * Manages the salvage files of a data directory. A salvage file holds writes that a failover set aside. The
 * file is "pending" until an operator has dealt with it, and then moves to the `done` directory.
 */
import { ShiplogError, isShiplogError } from '../../base/errors.ts';
import { MIB } from '../../base/limits.ts';
import type { Disk } from '../../env/disk/disk.ts';
import {
  DONE_DIRECTORY,
  SALVAGE_DIRECTORY,
  type SalvageHeader,
  UNACKNOWLEDGED_DIRECTORY,
  isSalvageName,
  positionOfSalvageName,
} from './salvage-file.ts';
import { readSalvageEnds } from './salvage-reader.ts';

/** A node keeps the newest files without acknowledged writes, up to this number and this total size. */
const UNACKNOWLEDGED_FILES_MAX = 20;
const UNACKNOWLEDGED_BYTES_MAX = 256 * MIB;

export type ListedSalvage =
  | {
      readonly state: 'whole';
      readonly name: string;
      readonly path: string;
      readonly header: SalvageHeader;
      readonly operationCount: number;
      readonly sizeBytes: number;
    }
  | { readonly state: 'damaged'; readonly name: string; readonly path: string; readonly error: ShiplogError };

export async function salvageNames(disk: Disk, dataDirectory: string): Promise<readonly string[]> {
  return (await disk.list(`${dataDirectory}/${SALVAGE_DIRECTORY}`)).filter(isSalvageName);
}

/**
 * Lists the pending salvage files, including damaged ones. Only header and footer are checked;
 * `SalvageReader` verifies the lines in between.
 */
export async function listSalvage(disk: Disk, dataDirectory: string): Promise<readonly ListedSalvage[]> {
  const listed: ListedSalvage[] = [];
  for (const name of await salvageNames(disk, dataDirectory)) {
    const path = salvagePath(dataDirectory, name);
    try {
      const { header, footer, sizeBytes } = await readSalvageEnds(disk, path);
      listed.push({ state: 'whole', name, path, header, operationCount: footer.operations, sizeBytes });
    } catch (error) {
      if (!isShiplogError(error, 'data-directory-invalid')) throw error;
      listed.push({ state: 'damaged', name, path, error });
    }
  }
  return listed;
}

export function salvagePath(dataDirectory: string, name: string): string {
  return `${dataDirectory}/${SALVAGE_DIRECTORY}/${name}`;
}

/**
 * Moves a salvage file into the `done` directory.
 * @returns the file's new path.
 * @throws ShiplogError `not-found` if no pending salvage file has this name.
 */
export async function markSalvageDone(disk: Disk, dataDirectory: string, name: string): Promise<string> {
  const from = salvagePath(dataDirectory, name);
  if (!isSalvageName(name) || !(await disk.exists(from))) {
    throw new ShiplogError('not-found', `there is no salvage file ${from}`);
  }
  const directory = `${dataDirectory}/${SALVAGE_DIRECTORY}`;
  const done = `${directory}/${DONE_DIRECTORY}`;
  await disk.makeDirectory(done);
  await disk.syncDirectory(directory);
  await disk.rename(from, `${done}/${name}`);
  // Sync the target directory before the source directory. A crash in between can then leave the file in both
  // directories, but cannot lose it.
  await disk.syncDirectory(done);
  await disk.syncDirectory(directory);
  return `${done}/${name}`;
}

/**
 * Removes the oldest files that hold no acknowledged write, and what interrupted attempts have left.
 * @param newestName the file that was just written. It stays, whatever its size.
 */
export async function pruneUnacknowledged(
  disk: Disk,
  dataDirectory: string,
  newestName: string,
): Promise<void> {
  const directory = `${dataDirectory}/${SALVAGE_DIRECTORY}/${UNACKNOWLEDGED_DIRECTORY}`;
  const names = await disk.list(directory);
  const older = names
    .filter((name) => isSalvageName(name) && name !== newestName)
    .map((name) => ({ name, ...positionOfSalvageName(name)! }))
    .toSorted((one, other) => other.epochNumber - one.epochNumber || other.lsn - one.lsn);
  let bytes = await sizeOf(disk, `${directory}/${newestName}`);
  for (const [index, { name }] of older.entries()) {
    bytes += await sizeOf(disk, `${directory}/${name}`);
    const isKept = index + 1 < UNACKNOWLEDGED_FILES_MAX && bytes <= UNACKNOWLEDGED_BYTES_MAX;
    if (!isKept) await disk.remove(`${directory}/${name}`);
  }
  for (const name of names) if (name.endsWith('.tmp')) await disk.remove(`${directory}/${name}`);
}

async function sizeOf(disk: Disk, path: string): Promise<number> {
  const file = await disk.open(path, { mode: 'read' });
  try {
    return await file.size();
  } finally {
    await file.close();
  }
}
