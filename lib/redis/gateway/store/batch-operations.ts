/** Translates the gateway's writes into the operations of a batch. These functions are pure. */
import type { BatchWritten } from '../../../client/index.ts';
import type { BlindWrite } from '../../evaluator/commands/blind-writes.ts';
import { type Bytes, OK, type Reply } from '../../evaluator/resp/reply.ts';
import { type Effect, effectOn } from '../../evaluator/run/effects.ts';
import type { Evaluation } from '../../evaluator/run/evaluate.ts';
import type { Dependency } from '../../evaluator/view/view.ts';
import type { Operation } from './cluster.ts';
import type { FetchedRows } from './database.ts';
import type { KeyLayout } from '../../evaluator/stored/key-layout.ts';

export function blindOperation(
  layout: KeyLayout,
  write: Exclude<BlindWrite, { kind: 'publish' }>,
): Operation {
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

/** Builds the reply to a command that needed no read from the results of its writes. */
export function blindReply(writes: readonly BlindWrite[], results: BatchWritten['results']): Reply {
  const { kind } = writes[0]!;
  if (kind === 'set') return OK;
  const written = results.filter((result) => result.outcome === 'written');
  return kind === 'incr' ? BigInt(written[0]!.value!) : written.length;
}

/** Returns each key's operation. If the commands read the key, it is conditional on what they read. */
export function conditionalOperations(
  layout: KeyLayout,
  keys: readonly Bytes[],
  rows: FetchedRows,
  evaluation: Evaluation,
): Operation[] {
  return keys.map((key) => {
    const effect = effectOn(key, rows, evaluation);
    const ifAbsentSince = rows.absences?.get(key);
    return {
      ...operationOf(layout, key, effect),
      ...conditionOf(effect.dependency, rows.items.get(key)?.position),
      ...(ifAbsentSince !== undefined && { ifAbsentSince }),
      ...(effect.kind === 'del' && effect.isForced && { force: true }),
    };
  });
}

function operationOf(layout: KeyLayout, key: Bytes, effect: Effect): Operation {
  const storedKey = layout.storedKey(key);
  switch (effect.kind) {
    case 'check':
      return { check: storedKey };
    case 'del':
      return { del: storedKey };
    case 'touch':
      return { touch: storedKey, ttl: ttlOf(effect.ttlMs) ?? 'never' };
    case 'set':
      return { set: storedKey, value: layout.storedValue(key, effect.value), ttl: ttlOf(effect.ttlMs) };
  }
}

function ttlOf(ttlMs: number | 'keep' | undefined): string | undefined {
  return typeof ttlMs === 'number' ? `${ttlMs}ms` : ttlMs;
}

/** @param position the version that the commands read, or undefined if the key did not exist. */
export function conditionOf(
  dependency: Dependency | undefined,
  position: string | undefined,
): Pick<Operation, 'ifMatch' | 'ifAbsent'> {
  if (dependency === undefined) return {};
  if (position === undefined) return { ifAbsent: true };
  return { ifMatch: dependency === 'row' ? position : '*' };
}
