/** Finds a group that the replica has in its log while the primary's write of it is held up, and judges it. */
import { readFileSync, readdirSync } from 'node:fs';
import { basename, join } from 'node:path';
import { formatPosition } from '../../../../lib/protocol/position.ts';
import { decodeFiles, decodeLog } from '../../../support/second-decoder.ts';
import { logDirectoryOf } from '../checks/final-check.ts';
import type { Finding } from '../checks/history-check.ts';
import type { MutationRecord } from '../../histories/history-record.ts';
import { type LoggedOperation, operationsOf } from '../checks/logged-operation.ts';
import { type Seat, epochTagsOf } from '../rig/roving-cluster.ts';
import { within } from '../rig/within.ts';

const ARRIVAL_TIMEOUT_MS = 600;
const POLL_INTERVAL_MS = 100;
/** A replica may hold a read back until the primary has synced, which it never does here. */
const READ_TIMEOUT_MS = 200;

export interface EarlyGroup {
  /** The primary's log ends with this LSN. */
  readonly afterLsn: number;
  readonly operations: readonly LoggedOperation[];
  /** The operations whose values the replica showed to a reader. */
  readonly shown: readonly LoggedOperation[];
  /** True if the replica ran on, and so could remove the group when its stream ended. */
  readonly mayBeRemoved?: boolean;
}

/** Returns undefined if the replica gets nothing. A group that makes its segment grow does not go early. */
export async function findEarlyGroup(primary: Seat, replica: Seat): Promise<EarlyGroup | undefined> {
  const isAhead = (): boolean => logEndOf(replica) > logEndOf(primary);
  if (!(await within(ARRIVAL_TIMEOUT_MS, isAhead, POLL_INTERVAL_MS))) return undefined;
  const epochTags = epochTagsOf(await replica.process.status());
  const afterLsn = logEndOf(primary);
  const { frames } = decodeLog(logDirectoryOf(replica.dataDirectory), { fromLsn: afterLsn });
  const throughLsn = frames.at(-1)?.lastLsn ?? 0;
  if (throughLsn <= afterLsn) return undefined;
  const operations = operationsOf(frames, { afterLsn, throughLsn, epochTags });
  const areShown = await Promise.all(operations.map((operation) => shows(replica, operation)));
  return { afterLsn, operations, shown: operations.filter((_, index) => areShown[index]) };
}

export function activeSegmentOf({ dataDirectory }: Seat): string {
  const directory = logDirectoryOf(dataDirectory);
  const names = readdirSync(directory).filter((name) => name.endsWith('.wal'));
  return join(directory, names.toSorted().at(-1)!);
}

/** Returns the last LSN in the node's files, whether it is synced or not. */
export function logEndOf(seat: Seat): number {
  const path = activeSegmentOf(seat);
  const name = basename(path);
  const { frames } = decodeFiles(new Map([[name, readFileSync(path)]]));
  return frames.at(-1)?.lastLsn ?? Number.parseInt(name, 10) - 1;
}

/** Judges a group that the primary never synced. The writes must have been resolved by their fates. */
export function checkEarlyGroup(
  { operations, shown, mayBeRemoved = false }: Omit<EarlyGroup, 'afterLsn'>,
  writes: readonly Pick<MutationRecord, 'key' | 'value' | 'position' | 'outcome' | 'seen'>[],
): readonly Finding[] {
  const findings: Finding[] = [];
  for (const operation of operations) {
    const { key, value } = operation;
    const position = formatPosition(operation.position);
    const isThere = (each: (typeof writes)[number] | undefined): boolean =>
      each?.position?.lsn === operation.position.lsn && formatPosition(each.position) === position;
    const write = writes.find((each) => each.key === key && each.value === value);
    const rival = writes.find((each) => isThere(each) && each !== write);
    // The LSNs of a removed group are free again, provided that no client has learned of it.
    const hasSurvived = value !== null && write?.seen === 'present';
    const hasGotOut = hasSurvived || shown.includes(operation) || isThere(write);
    if (rival !== undefined && (hasGotOut || !mayBeRemoved)) {
      findings.push({ kind: 'misplaced', key, detail: `${position} was given out again, to ${rival.key}` });
    }
    if (write?.outcome === 'failed') {
      findings.push({
        kind: 'phantom',
        key,
        detail: `it was refused, but the replica had it at ${position}`,
      });
    }
    if (write?.outcome === 'ok' && isThere(write)) {
      findings.push({
        kind: 'unsynced',
        key,
        detail: `it got a 200, but the primary never synced ${position}`,
      });
    }
    if (shown.includes(operation) && write?.seen !== 'present') {
      findings.push({ kind: 'lost', key, detail: `the replica showed ${position}, which was taken back` });
    }
  }
  return findings;
}

async function shows({ url }: Seat, { key, value }: LoggedOperation): Promise<boolean> {
  try {
    const response = await fetch(`${url}/get/${key}?read=any`, {
      signal: AbortSignal.timeout(READ_TIMEOUT_MS),
    });
    const body = await response.text();
    return value === null ? response.status === 404 : body === value;
  } catch (error) {
    if ((error as Error).name === 'TimeoutError') return false;
    throw error;
  }
}
