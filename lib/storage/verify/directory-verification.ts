/**
 * Verifies the data directory of a stopped node. It first checks the log and the database separately. Then it
 * checks that they agree on:
 * - every row
 * - the epoch history
 * - the last applied LSN, and the log's checksum at that LSN
 *
 * The files are verified in place, under the directory's lock. Verifying a copy of the database file would
 * not do: a killed node leaves part of its table in SQLite's -wal file.
 *
 * Verification changes neither the log, nor the database, nor its -wal file. But the directory must be
 * writable, because SQLite needs to create a -shm file in order to read the -wal file.
 */
import type { EpochHistory, LogPoint } from '../../protocol/epoch-history.ts';
import { ShiplogError, messageOf } from '../../base/errors.ts';
import type { DamagedCollections } from '../../protocol/damage-search.ts';
import type { Disk } from '../../env/disk/disk.ts';
import { lsnOfFileAlone } from '../sqlite/read/file-position.ts';
import { scanFile } from '../sqlite/check/scan/file-scan.ts';
import { readAppliedState } from '../sqlite/format/schema.ts';
import { openReader } from '../sqlite/format/sqlite-connection.ts';
import type { AppliedState } from '../table/store.ts';
import { findDamagedCollections } from './damaged-collections.ts';
import { type Finding, FindingList } from './finding.ts';
import { type AppliedInLog, type LogVerification, verifyLog } from './log-verification.ts';
import { LoggedWrites } from './logged-writes.ts';
import { OPERATIONS_PER_PASS_MAX, type TableVerification, verifyTable } from './table-verification.ts';

/** The database and log to verify, as the CURRENT file describes them. */
export interface VerifiedGeneration {
  readonly databasePath: string;
  readonly walDirectory: string;
  readonly clusterId: string;
  /** The position at which this log began, such as that of a snapshot. */
  readonly base: LogPoint;
  /** True if the files were copied, possibly while their node was writing. The default is false. */
  readonly isCopy?: boolean;
}

export interface VerificationOptions {
  readonly disk: Disk;
  /** See `TableVerificationOptions`. The default is true. */
  readonly comparesValues?: boolean;
  /** The number of operations to compare with the table in one pass. Only tests set this. */
  readonly operationsPerPassMax?: number;
  readonly onProgress?: (stage: 'log' | 'table', doneBytes: number, totalBytes: number) => void;
}

export interface DirectoryVerificationOptions extends VerificationOptions {
  /** The file that a node locks while it uses the directory. */
  readonly lockPath: string;
  /** Reads the CURRENT file. It is called after the directory is locked, with the lock file's mark. */
  readonly readCurrent: (lockMark: string) => Promise<VerifiedGeneration>;
}

export interface DirectoryVerification {
  readonly isSound: boolean;
  readonly log: LogVerification;
  /** Undefined if the database is unreadable. */
  readonly applied: AppliedState | undefined;
  /** Undefined if the log or the database is too damaged to compare them. */
  readonly table: TableVerification | undefined;
  /** The first findings, up to a limit. `findingCount` counts all of them. */
  readonly findings: readonly Finding[];
  readonly findingCount: number;
  /** The log has this damage too, so it is no finding, and does not keep a node from starting. */
  readonly damagedCollections: DamagedCollections | undefined;
}

/**
 * Locks a data directory, and verifies the database and log that it currently uses.
 * @throws ShiplogError with one of these codes:
 * - `data-directory-in-use`: a node is using the directory.
 * - `data-directory-invalid`: the database has a different format.
 * - `store-failed`: SQLite can not open the database.
 */
export async function verifyDirectory(options: DirectoryVerificationOptions): Promise<DirectoryVerification> {
  const lock = await options.disk.lock(options.lockPath);
  try {
    return await verifyGeneration(options, await options.readCurrent(lock.fileMark));
  } finally {
    await lock.release();
  }
}

type Database = ReturnType<typeof openReader>;

/** The caller must hold the lock on the data directory. */
export async function verifyGeneration(
  options: VerificationOptions,
  generation: VerifiedGeneration,
): Promise<DirectoryVerification> {
  const { disk, comparesValues = true, operationsPerPassMax = OPERATIONS_PER_PASS_MAX } = options;
  const findings = new FindingList();
  const leftBehind = await filesOfReader(disk, generation.databasePath);
  const fileLsn = generation.isCopy ? await lsnBeforeSqliteWal(disk, generation.databasePath) : undefined;
  const database = await openDatabase(disk, generation.databasePath, findings);
  try {
    const applied =
      database === undefined
        ? undefined
        : readOrReport(findings, generation.databasePath, () => readAppliedState(database));
    // One reading of the log also serves the comparison, unless its keys are too many for one pass.
    let writes = applied && new LoggedWrites({ appliedLsn: applied.lsn, comparesValues });
    const log = await verifyLog({
      disk,
      directory: generation.walDirectory,
      clusterId: generation.clusterId,
      base: generation.base,
      ...(applied === undefined ? {} : { applied }),
      onFrame: (frame) => {
        writes?.add(frame);
        if ((writes?.keyCount ?? 0) > operationsPerPassMax) writes = undefined;
      },
      onProgress: (doneBytes, totalBytes) => options.onProgress?.('log', doneBytes, totalBytes),
    });
    if (log.endState.state === 'damaged') {
      for (const { path, offset, reason } of log.endState.damages) {
        findings.add({ about: 'log', path, offset, message: reason });
      }
    }
    if (applied !== undefined) checkApplied(applied, generation, log, findings);
    const rootKeys: string[] = [];
    const table = await compareTable(
      { ...options, comparesValues, operationsPerPassMax },
      {
        writes,
        rootKeys,
        databasePath: generation.databasePath,
        database,
        applied,
        log,
        findings,
      },
    );
    if (findings.count === 0 && fileLsn !== undefined) checkFileLsn(fileLsn, log, findings);
    return {
      isSound: findings.count === 0,
      log,
      applied,
      table,
      findings: findings.kept,
      findingCount: findings.count,
      damagedCollections: table && findDamagedCollections(database!, rootKeys),
    };
  } finally {
    database?.close();
    for (const path of leftBehind) await disk.remove(path);
  }
}

/**
 * Returns the -wal and -shm files that SQLite will create. The caller can safely delete them afterwards,
 * because it holds the directory's lock. A -wal file that exists already may hold data, and so both stay.
 */
export async function filesOfReader(disk: Disk, databasePath: string): Promise<string[]> {
  if (await disk.exists(`${databasePath}-wal`)) return [];
  return [`${databasePath}-wal`, `${databasePath}-shm`];
}

/**
 * Returns the LSN stored in the database file itself, if a -wal file may hold later transactions. Call it
 * before opening the database.
 */
async function lsnBeforeSqliteWal(disk: Disk, databasePath: string): Promise<number | undefined> {
  return (await disk.exists(`${databasePath}-wal`)) ? lsnOfFileAlone(databasePath) : undefined;
}

/**
 * A file that was copied from a running node may mix old and new pages. To detect that, the verification
 * needs the whole log after `fileLsn`. A copy whose log starts later counts as damaged.
 *
 * Check only copies. After a power cut or on a full disk, a node's own file may lag that far behind its -wal
 * file, and is still sound.
 */
function checkFileLsn(fileLsn: number, log: LogVerification, findings: FindingList): void {
  if (fileLsn >= log.start.lsn) return;
  findings.add({
    about: 'database',
    message: `store.sqlite is of LSN ${fileLsn}, the log begins after LSN ${log.start.lsn}`,
  });
}

async function openDatabase(disk: Disk, path: string, findings: FindingList): Promise<Database | undefined> {
  const file = await disk.describe(path);
  if (file === undefined) {
    findings.add({ about: 'database', message: `${path} is missing` });
    return undefined;
  }
  return readOrReport(findings, path, () => {
    const isSound = file.kind === 'file' && isAcceptedByScan(path);
    const database = openReader(path);
    if (isSound) return database;
    try {
      // Unlike quick_check, integrity_check also compares the table with its key index.
      const results = database.prepare<[], string>('PRAGMA integrity_check').pluck().all();
      for (const result of results) {
        if (result !== 'ok') findings.add({ about: 'database', message: `${path}: ${result}` });
      }
      return database;
    } catch (error) {
      database.close();
      throw error;
    }
  });
}

/** If the scan can't read the file, SQLite says why. */
function isAcceptedByScan(path: string): boolean {
  try {
    return scanFile(path, { comparesIndexes: true });
  } catch (error) {
    if ((error as NodeJS.ErrnoException).syscall === undefined) throw error;
    return false;
  }
}

function readOrReport<Result>(findings: FindingList, path: string, read: () => Result): Result | undefined {
  try {
    return read();
  } catch (error) {
    findings.add(unreadableDatabase(error, path));
    return undefined;
  }
}

/**
 * Returns a finding if the error means that the database is damaged.
 * @throws for any other error, because the verification itself has then failed.
 */
function unreadableDatabase(error: unknown, path: string): Finding {
  const code = String((error as { readonly code?: unknown }).code);
  // ERR_ASSERTION comes from the `EpochHistory` constructor, if the stored history is invalid.
  if (/^(SQLITE_CORRUPT|SQLITE_NOTADB|ERR_ASSERTION)/.test(code)) {
    return { about: 'database', message: `${path}: ${messageOf(error)}` };
  }
  if (!code.startsWith('SQLITE_')) throw error;
  const hint = /^SQLITE_(CANTOPEN|READONLY)/.test(code)
    ? '; SQLite needs to write a -shm file beside it: ' +
      'copy the whole data directory to where this user may, and verify the copy'
    : '';
  throw new ShiplogError('store-failed', `can't read ${path}: ${messageOf(error)}${hint}`, { cause: error });
}

/** Checks that the LSN, chain checksum and epoch history stored in the database match the log at that LSN. */
function checkApplied(
  applied: AppliedState,
  { clusterId, base }: VerifiedGeneration,
  log: LogVerification,
  findings: FindingList,
): void {
  const report = (message: string): void => findings.add({ about: 'database', message });
  if (applied.clusterId !== clusterId) {
    report(`the database belongs to cluster ${applied.clusterId}, the directory to ${clusterId}`);
  }
  if (applied.lsn < base.lsn) {
    report(`the database has applied LSN ${applied.lsn}, but it began with ${base.lsn}`);
  }
  const { atApplied, endState } = log;
  if (atApplied === undefined) {
    // In a damaged log, the batch may just be unreadable, and that damage is already reported.
    if (endState.state !== 'damaged') {
      report(`the database has applied LSN ${applied.lsn}, which is not the end of a batch in the log`);
    }
    return;
  }
  if (atApplied.chain !== applied.chain) {
    report(
      `the database has applied LSN ${applied.lsn} with chain ${applied.chain}, ` +
        `in the log the chain there is ${atApplied.chain}`,
    );
  }
  const difference = historyDifference(applied.history, atApplied, log.start.lsn);
  if (difference !== undefined) report(difference);
}

/**
 * Compares the stored history with the epochs in the log. Epochs before the log's start can not be checked.
 */
function historyDifference(
  stored: EpochHistory,
  { history }: AppliedInLog,
  startLsn: number,
): string | undefined {
  if (history === undefined) return undefined;
  const logged = history.epochs;
  if (startLsn === 0 && stored.epochs.length !== logged.length) {
    return `the database's history has ${stored.epochs.length} epochs, the log has ${logged.length}`;
  }
  for (const [index, epoch] of logged.entries()) {
    const own = stored.epochs[stored.epochs.length - logged.length + index];
    // The log's oldest epoch may have begun in a segment that this node does not have.
    const isBegunInLog = startLsn === 0 || index > 0;
    const isSame =
      own !== undefined &&
      own.number === epoch.number &&
      own.id === epoch.id &&
      own.lastLsn === epoch.lastLsn &&
      own.endChain === epoch.endChain &&
      (isBegunInLog ? own.firstLsn === epoch.firstLsn : own.firstLsn <= startLsn);
    if (!isSame) {
      return (
        `the database's history says ${JSON.stringify(own ?? null)} where the log has epoch ` +
        JSON.stringify(epoch)
      );
    }
  }
  return undefined;
}

interface FoundParts {
  readonly databasePath: string;
  readonly database: Database | undefined;
  readonly applied: AppliedState | undefined;
  readonly log: LogVerification;
  readonly findings: FindingList;
  readonly writes: LoggedWrites | undefined;
  /** The comparison adds the keys of the large collections. */
  readonly rootKeys: string[];
}

async function compareTable(
  options: VerificationOptions &
    Required<Pick<VerificationOptions, 'comparesValues' | 'operationsPerPassMax'>>,
  found: FoundParts,
): Promise<TableVerification | undefined> {
  const { databasePath, database, applied, log, findings, writes, rootKeys } = found;
  // Missing log records would make correct rows look wrong.
  if (
    database === undefined ||
    applied === undefined ||
    log.atApplied === undefined ||
    log.endState.state === 'damaged'
  ) {
    return undefined;
  }
  try {
    return await verifyTable({
      disk: options.disk,
      database,
      segments: log.segments,
      startLsn: log.start.lsn,
      appliedLsn: applied.lsn,
      operationCount: log.operationCount,
      findings,
      comparesValues: options.comparesValues,
      writes,
      onRoot: (key) => rootKeys.push(key),
      operationsPerPassMax: options.operationsPerPassMax,
      onProgress: (doneBytes, totalBytes) => options.onProgress?.('table', doneBytes, totalBytes),
    });
  } catch (error) {
    findings.add(unreadableDatabase(error, databasePath));
    return undefined;
  }
}
