/** Surveys a node's tail: the operations at the end of its log that the primary lacks. */
import { isShiplogError } from '../../base/errors.ts';
import { type Disk, isUnreadable } from '../../env/disk/disk.ts';
import type { Batch } from '../../protocol/operation.ts';
import { OperationCursor, checkOperations, operationCount } from '../../protocol/operation-codec.ts';
import { type LogCut, findCut } from '../../storage/wal/log-splice.ts';
import type { Wal } from '../../storage/wal/wal.ts';

export interface LogTail {
  /** The place in the log at which the tail begins. */
  readonly cut: LogCut;
  /** The keys that the tail changes. Undefined if they are too many to keep in memory. */
  readonly keys: readonly string[] | undefined;
  /** The LSN of the first operation that a client asked for, or null if the tail has none. */
  readonly firstWriteLsn: number | null;
  /** True if a forced promotion began an epoch within the tail. */
  readonly hasForcedEpoch: boolean;
}

const KEYS_MAX = 1_000_000;
const KEY_CHARACTERS_MAX = 64_000_000;

/** Reads the log after `forkLsn`. Returns undefined if a part of it is gone or damaged. */
export async function readTail(disk: Disk, wal: Wal, forkLsn: number): Promise<LogTail | undefined> {
  try {
    const cut = await findCut(disk, wal, forkLsn);
    if (cut === undefined) return undefined;
    const survey = new TailSurvey();
    for await (const batch of wal.readBatches(forkLsn)) survey.add(batch);
    const { keys, firstWriteLsn, hasForcedEpoch } = survey;
    return { cut, keys: keys && [...keys], firstWriteLsn, hasForcedEpoch };
  } catch (error) {
    if (isShiplogError(error, 'log-damaged') || isUnreadable(error)) return undefined;
    throw error;
  }
}

class TailSurvey {
  keys: Set<string> | undefined = new Set();
  firstWriteLsn: number | null = null;
  hasForcedEpoch = false;
  #keyCharacters = 0;

  add(batch: Batch): void {
    const { payload } = batch;
    const control = operationCount(batch) === 1 ? checkOperations(payload, 1) : undefined;
    if (control !== undefined) {
      this.hasForcedEpoch ||= control.kind === 'epoch-begin' && control.begin === 'forced';
      return;
    }
    const operation = new OperationCursor(payload);
    for (let lsn = batch.firstLsn; operation.next(); lsn += 1) {
      if (!operation.isExpiry) this.firstWriteLsn ??= lsn;
      if (operation.isData) this.#addKey(payload.toString('utf8', operation.keyStart, operation.valueStart));
    }
  }

  #addKey(key: string): void {
    if (this.keys === undefined || this.keys.has(key)) return;
    this.keys.add(key);
    this.#keyCharacters += key.length;
    if (this.keys.size > KEYS_MAX || this.#keyCharacters > KEY_CHARACTERS_MAX) this.keys = undefined;
  }
}
