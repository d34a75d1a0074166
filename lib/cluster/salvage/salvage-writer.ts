/**
 * Saves the operations that this node has but the cluster's log lacks. This happens before the node removes
 * them from its data. The operations go into a salvage file (see salvage-file.ts).
 *
 * The operations are read from this node's log. If segments are missing or damaged, the earliest operations
 * may be unavailable. Table rows are then saved in their place, and the header marks the file as incomplete.
 *
 * The file is created atomically. If the node crashes, the next attempt writes the whole file again. Only one
 * batch is held in memory at a time.
 */
import { crc32 } from 'node:zlib';
import { type ClockCorrections, toTimeOfDay, withShownDeadline } from '../../protocol/clock-correction.ts';
import type { EpochRef } from '../../protocol/epoch-history.ts';
import { ShiplogError, isShiplogError } from '../../base/errors.ts';
import { hex32 } from '../../base/integers.ts';
import { KIB } from '../../base/limits.ts';
import { operationsOf } from '../../protocol/operation-codec.ts';
import { formatPosition } from '../../protocol/position.ts';
import { documentOf } from '../../protocol/row.ts';
import { type Disk, type DiskFile, writeFully } from '../../env/disk/disk.ts';
import type { Store } from '../../storage/table/store.ts';
import type { Wal } from '../../storage/wal/wal.ts';
import {
  SALVAGE_DIRECTORY,
  SALVAGE_FORMAT,
  UNACKNOWLEDGED_DIRECTORY,
  type SalvageFooter,
  type SalvageHeader,
  type SalvagedOperation,
  salvageNameOf,
  salvagedOperation,
} from './salvage-file.ts';
import { putOfRenewal } from '../../protocol/renewal.ts';
import type { RenewedValues } from '../../storage/table/write/renewed-values.ts';
import type { PutOperation, RenewOperation } from '../../protocol/operation.ts';

export interface SalvageInput {
  readonly disk: Disk;
  /** The node's data directory. */
  readonly dataDirectory: string;
  /** The log to salvage from. Nothing may be appended to it while the file is written. */
  readonly wal: Wal;
  /** The table to which the operations in `wal` are applied. */
  readonly store: Store;
  readonly renewedValues: Pick<RenewedValues, 'get'>;
  readonly clusterId: string;
  readonly nodeId: string;
  /** The last LSN that this node's log shares with the cluster's log. The later operations are salvaged. */
  readonly forkLsn: number;
  /** The epoch that the cluster opened right after `forkLsn`, if known. */
  readonly openedEpoch?: EpochRef;
  /** A human-readable reason why this node has to discard the operations. */
  readonly reason?: string;
  /** The name of the directory in which the node's old database and log stay on disk, or `NO_GENERATION`. */
  readonly generation: string;
  readonly writtenAtMs: number;
  /** The file holds times of day, because its writes return to the cluster through a client. */
  readonly corrections?: ClockCorrections;
  /** If true, the file goes into the directory of those that need no operator. */
  readonly isUnacknowledged?: boolean;
}

const CHUNK_BYTES = 256 * KIB;

/**
 * Writes all operations after `forkLsn` to a salvage file, and returns the file's name.
 *
 * If this throws, the caller must keep the node's data, which holds the only copy of those operations.
 * @throws ShiplogError `position-gone` or `log-damaged` if neither the log nor the table has the operations.
 * @throws any disk error.
 */
export async function writeSalvage(input: SalvageInput): Promise<string> {
  const { disk, wal, dataDirectory, forkLsn } = input;
  const parent = `${dataDirectory}/${SALVAGE_DIRECTORY}`;
  const directory = input.isUnacknowledged === true ? `${parent}/${UNACKNOWLEDGED_DIRECTORY}` : parent;
  const name = salvageNameOf(wal.history.positionOf(wal.end.lsn));
  const temporary = `${directory}/${name}.tmp`;
  await disk.makeDirectory(directory);
  await disk.syncDirectory(dataDirectory);
  if (directory !== parent) await disk.syncDirectory(parent);
  try {
    let logAfterLsn = Math.max(forkLsn, wal.start.lsn);
    for (;;) {
      const readableAfterLsn = await writeTemporary(input, temporary, logAfterLsn);
      if (readableAfterLsn === undefined) break;
      // A log segment is damaged. Write the salvage file again, and skip the log up to the end of the damage.
      // Each retry starts at a higher LSN, so the loop ends.
      logAfterLsn = readableAfterLsn;
    }
  } catch (error) {
    // Remove the partial file, which is useless and may occupy the last space on a full disk.
    await disk.remove(temporary).catch(() => {});
    throw error;
  }
  await disk.rename(temporary, `${directory}/${name}`);
  await disk.syncDirectory(directory);
  return name;
}

/**
 * Writes the salvage file's content to the temporary `path`, and syncs it.
 * @returns undefined on success. If part of the log is damaged, returns the last LSN of that part. The caller
 * can retry with that LSN as `logAfterLsn`.
 */
async function writeTemporary(
  input: SalvageInput,
  path: string,
  logAfterLsn: number,
): Promise<number | undefined> {
  const { disk, store, forkLsn } = input;
  if (logAfterLsn > forkLsn && store.applied.lsn < logAfterLsn) {
    throw new ShiplogError(
      'position-gone',
      `the log begins after LSN ${logAfterLsn}, the table ends at LSN ${store.applied.lsn}, ` +
        `operations to set aside begin after LSN ${forkLsn}`,
    );
  }
  await disk.remove(path);
  const file = await disk.open(path, { mode: 'create' });
  try {
    const lines = new SalvageLines(file);
    await lines.add(headerOf(input, logAfterLsn));
    if (logAfterLsn > forkLsn) await addRows(input, lines, logAfterLsn);
    const readableAfterLsn = await addLog(input, lines, logAfterLsn, store.applied.lsn);
    if (readableAfterLsn !== undefined) return readableAfterLsn;
    await lines.end();
    await file.sync();
    return undefined;
  } finally {
    await file.close();
  }
}

/**
 * Adds table rows as a substitute for operations that are missing from the log. The substitute is incomplete:
 * the table has only the latest value of each key, and no deletes.
 */
async function addRows(
  { store, wal, forkLsn, corrections = [] }: SalvageInput,
  lines: SalvageLines,
  throughLsn: number,
): Promise<void> {
  for await (const row of store.rowsAfter(forkLsn)) {
    // Skip rows written after `throughLsn`. The log still has those writes, so `addLog` saves them.
    if (row.lsn > throughLsn) continue;
    await lines.addOperation({
      position: formatPosition(wal.history.positionOf(row.lsn)),
      wallMs: null,
      kind: 'put',
      ...documentOf(withShownDeadline(corrections, row)),
    });
  }
}

/**
 * Adds the log's operations after `afterLsn` to the file. It stops at a damaged segment. The caller can then
 * use table rows in place of the damaged part.
 * @returns undefined on success, or the last LSN of the damaged part.
 * @throws ShiplogError `log-damaged` if the table has not yet applied the whole damaged part.
 */
async function addLog(
  { wal, renewedValues, corrections = [] }: SalvageInput,
  lines: SalvageLines,
  afterLsn: number,
  appliedLsn: number,
): Promise<number | undefined> {
  let readLsn = afterLsn;
  try {
    for await (const batch of wal.readBatches(afterLsn)) {
      for (const [index, logged] of operationsOf(batch).entries()) {
        const lsn = batch.firstLsn + index;
        if (lsn > afterLsn) {
          const operation = logged.kind === 'renew' ? putOf(logged, renewedValues) : logged;
          const shown = operation.kind === 'put' ? withShownDeadline(corrections, operation) : operation;
          await lines.addOperation(
            salvagedOperation(
              shown,
              formatPosition(wal.history.positionOf(lsn)),
              toTimeOfDay(corrections, batch.wallMs),
            ),
          );
        }
      }
      readLsn = batch.lastLsn;
    }
    return undefined;
  } catch (error) {
    if (!isShiplogError(error, 'log-damaged')) throw error;
    const nextStartLsn =
      wal.segments.find(({ header }) => header.before.lsn > readLsn)?.header.before.lsn ?? wal.end.lsn;
    if (nextStartLsn > appliedLsn) throw error;
    return nextStartLsn;
  }
}

/** @throws ShiplogError `log-damaged` if the table had lost the row when the renewal came. */
function putOf(renewal: RenewOperation, values: SalvageInput['renewedValues']): PutOperation {
  const value = values.get(renewal);
  if (value === undefined) throw new ShiplogError('log-damaged', 'the log renews a key that the table lacks');
  return putOfRenewal(renewal, value);
}

function headerOf(
  { wal, clusterId, nodeId, forkLsn, openedEpoch, reason, generation, writtenAtMs }: SalvageInput,
  logAfterLsn: number,
): SalvageHeader {
  const { history, end } = wal;
  const positionOf = (lsn: number): string => formatPosition(history.positionOf(lsn));
  const isComplete = logAfterLsn === forkLsn;
  return {
    format: SALVAGE_FORMAT,
    clusterId,
    nodeId,
    forkPosition: positionOf(forkLsn),
    throughPosition: positionOf(end.lsn),
    epochs: history.epochs,
    openedEpoch: openedEpoch ?? null,
    operations: isComplete ? end.lsn - forkLsn : null,
    isComplete,
    completeAfterPosition: positionOf(logAfterLsn),
    reason: reason ?? null,
    generation,
    writtenAtMs,
  };
}

/** Buffers the lines of a salvage file, and keeps the operation count and the checksum for the footer. */
class SalvageLines {
  readonly #file: DiskFile;
  #offset = 0;
  #checksum = 0;
  #operations = 0;
  #gathered: string[] = [];
  #gatheredLength = 0;

  constructor(file: DiskFile) {
    this.#file = file;
  }

  async addOperation(operation: SalvagedOperation): Promise<void> {
    this.#operations += 1;
    await this.add(operation);
  }

  async add(line: SalvageHeader | SalvagedOperation | SalvageFooter): Promise<void> {
    const text = `${JSON.stringify(line)}\n`;
    this.#gathered.push(text);
    this.#gatheredLength += text.length;
    if (this.#gatheredLength >= CHUNK_BYTES) await this.#write();
  }

  /** Writes the footer as the last line. A reader recognizes a truncated file by its missing footer. */
  async end(): Promise<void> {
    await this.#write();
    await this.add({ footer: true, operations: this.#operations, crc32: hex32(this.#checksum) });
    await this.#write();
  }

  async #write(): Promise<void> {
    const bytes = Buffer.from(this.#gathered.join(''));
    this.#gathered = [];
    this.#gatheredLength = 0;
    this.#checksum = crc32(bytes, this.#checksum);
    await writeFully(this.#file, this.#offset, bytes);
    this.#offset += bytes.length;
  }
}
