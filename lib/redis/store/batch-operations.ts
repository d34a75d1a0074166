/** Translates the gateway's writes into the operations of a batch. These functions are pure. */
import type { BatchWritten } from '../../client/index.ts';
import type { BlindWrite } from '../../evaluator/commands/blind-writes.ts';
import { type Bytes, OK, type Reply } from '../../evaluator/resp/reply.ts';
import type { Evaluation } from '../../evaluator/run/evaluate.ts';
import type { Dependency, Item, Rows, StoredItem, WrittenItem } from '../../evaluator/view/view.ts';
import type { Operation } from './cluster.ts';
import type { KeyLayout } from '../../evaluator/stored/key-layout.ts';

export function blindOperation(layout: KeyLayout, write: BlindWrite): Operation {
  const storedKey = layout.storedKey(write.key);
  switch (write.kind) {
    case 'set':
      return { set: storedKey, value: layout.storedValue(write.key, write.value), ttl: write.ttl };
    case 'del':
      return { del: storedKey };
    case 'touch':
      return { touch: storedKey, ttl: write.ttl };
    case 'incr':
      return { incr: storedKey, by: write.by };
  }
}

/** Returns the reply of the command that these writes stand for. */
export function blindReply(writes: readonly BlindWrite[], results: BatchWritten['results']): Reply {
  const { kind } = writes[0]!;
  if (kind === 'set') return OK;
  const written = results.filter((result) => result.outcome === 'written');
  return kind === 'incr' ? BigInt(written[0]!.value!) : written.length;
}

/** Returns an operation for each key. Together they make the writes if all that they depend on is still as in `rows`. */
export function conditionalOperations(
  layout: KeyLayout,
  keys: readonly Bytes[],
  { items, nowMs }: Rows,
  { reads, writes }: Evaluation,
): Operation[] {
  return keys.map((key) => {
    const condition = conditionOf(reads.get(key), items.get(key));
    if (!writes.has(key)) return { check: layout.storedKey(key), ...condition };
    const before = reads.get(key) === 'row' ? items.get(key) : undefined;
    return { ...blindOperation(layout, writeOf(key, writes.get(key), before, nowMs)), ...condition };
  });
}

function conditionOf(
  dependency: Dependency | undefined,
  item: StoredItem | undefined,
): Pick<Operation, 'ifMatch' | 'ifAbsent'> {
  if (dependency === undefined) return {};
  if (item === undefined) return { ifAbsent: true };
  return { ifMatch: dependency === 'row' ? item.position : '*' };
}

/** A deadline goes as a lifetime, so that a key never gets less time than its client has asked for. */
function writeOf(
  key: Bytes,
  item: WrittenItem | undefined,
  before: Item | undefined,
  nowMs: number,
): BlindWrite {
  if (item === undefined) return { kind: 'del', key };
  const { value, deadlineMs, keepsValue } = item;
  const ttl = deadlineMs === undefined ? undefined : `${deadlineMs - nowMs}ms`;
  if (keepsValue) return { kind: 'touch', key, ttl: ttl ?? 'never' };
  const keepsDeadline = deadlineMs !== undefined && deadlineMs === before?.deadlineMs;
  return { kind: 'set', key, value, ttl: keepsDeadline ? 'keep' : ttl };
}
