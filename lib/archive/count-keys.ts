/** Counts the keys of an archived cluster, so that an operator can tell it from an empty one. */
import { counted } from '../base/counted.ts';
import { isShiplogError } from '../base/errors.ts';
import { MIB } from '../base/limits.ts';
import { operationsOf } from '../protocol/operation-codec.ts';
import type { Position } from '../protocol/position.ts';
import { ArchiveReader, type ReaderOptions } from './archive-reader.ts';
import { type RestorePlan, planRestore } from './restore-plan.ts';

/** A count has to read the latest snapshot and the log after it. It does so only within these bounds. */
const READ_BYTES_MAX = 16 * MIB;
const READ_OBJECTS_MAX = 500;
const READ_OPERATIONS_MAX = 200_000;

export interface KeyCount {
  /** The number of keys, including expired ones that the log has not deleted yet. */
  readonly keyCount: number;
  /** If this is above 0, `keyCount` is that of the latest snapshot, and so many operations follow it. */
  readonly uncountedOperations: number;
}

/** Counts the keys at a position, by default the last one that can be restored. */
export async function countKeys(options: ReaderOptions, at?: Position): Promise<KeyCount> {
  const { catalog } = options;
  const span = catalog.spans.at(-1);
  if (span === undefined) return { keyCount: 0, uncountedOperations: 0 };
  const position = at ?? catalog.history.positionOf(span.throughLsn);
  const plan = planRestore(catalog, { kind: 'position', position });
  const uncountedOperations = plan.throughLsn - plan.snapshot.lsn;
  const ofSnapshot = { keyCount: plan.snapshot.manifest.rowCount, uncountedOperations };
  const isLarge =
    plan.sizeBytes > READ_BYTES_MAX ||
    plan.log.length > READ_OBJECTS_MAX ||
    uncountedOperations > READ_OPERATIONS_MAX;
  if (isLarge || uncountedOperations === 0) return ofSnapshot;
  try {
    return { keyCount: await countExactly(new ArchiveReader(options), plan), uncountedOperations: 0 };
  } catch (error) {
    // A damaged object must not keep a cluster from being listed. A verification or a restore reports it.
    if (isShiplogError(error, 'archive-damaged')) return ofSnapshot;
    throw error;
  }
}

export function describeKeys({ keyCount, uncountedOperations }: KeyCount): string {
  const keys = counted(keyCount, 'key');
  return uncountedOperations === 0
    ? keys
    : `${keys} before its last ${counted(uncountedOperations, 'operation')}`;
}

async function countExactly(reader: ArchiveReader, plan: RestorePlan): Promise<number> {
  const isPresentByKey = new Map<string, boolean>();
  for await (const batch of reader.replay(plan)) {
    for (const operation of operationsOf(batch)) {
      if ('key' in operation) isPresentByKey.set(operation.key, operation.kind !== 'delete');
    }
  }
  let count = [...isPresentByKey.values()].filter(Boolean).length;
  for await (const rows of reader.rows(plan.snapshot)) {
    count += rows.filter(({ key }) => !isPresentByKey.has(key.toString())).length;
  }
  return count;
}
