/**
 * The log has SET, EXPIRE and PERSIST all as puts of a whole row. So that gateways can name their events, this
 * check marks the puts that keep the value or the deadline.
 */
import { LIMITS } from '../../../base/limits.ts';
import {
  type DataOperation,
  KEPT_MARKS,
  type KeptPart,
  type PutOperation,
} from '../../../protocol/operation.ts';
import { encodeOperations } from '../../../protocol/operation-codec.ts';
import type { RequestedOperation } from '../../../protocol/requested-operation.ts';
import type { CommitCheck } from '../../../write/commit-checks.ts';
import type { PendingWrite } from '../../../write/pending-write.ts';
import { operationsOf } from '../../../write/queue-entry.ts';
import { QueuedOperations } from '../../../write/queued-operations.ts';
import type { EventSettings } from './event-settings.ts';

export function keptMarks(settings: EventSettings): CommitCheck {
  return {
    revise(write) {
      if (!(write.entry instanceof QueuedOperations)) return;
      const { operations } = write.entry.commit;
      if (!operations.some(({ operation }) => mayKeep(operation))) return;
      const { prefixes } = settings.notifying;
      if (prefixes.length > 0) {
        mark(
          write,
          operations.map(({ operation }) => operation),
          prefixes,
        );
      }
    },
  };
}

function mayKeep(requested: RequestedOperation): boolean {
  const { kind } = requested;
  return kind === 'touch' || kind === 'increment' || (kind === 'timed-put' && requested.expiry === 'keep');
}

function mark(
  write: PendingWrite,
  requests: readonly RequestedOperation[],
  prefixes: readonly string[],
): void {
  const { decision, group } = write;
  const { outcome } = decision;
  if (outcome.outcome !== 'written') return;
  const logged = requests.filter((_, index) => outcome.lsns[index] !== null);
  const ownDeadlines = new Map<string, number | undefined>();
  const keptBy = (
    requested: RequestedOperation,
    { key, expiresAtMs }: PutOperation,
  ): KeptPart | undefined => {
    if (!mayKeep(requested) || !prefixes.some((prefix) => key.startsWith(prefix))) return undefined;
    if (requested.kind === 'touch') return 'value';
    if (expiresAtMs === undefined) return undefined;
    const before = ownDeadlines.has(key) ? ownDeadlines.get(key) : group.get(key)?.expiresAtMs;
    return before === expiresAtMs ? 'deadline' : undefined;
  };
  const operations = operationsOf(decision).map((operation, index): DataOperation => {
    const put = operation.kind === 'put' ? operation : undefined;
    const kept = put && keptBy(logged[index]!, put);
    ownDeadlines.set(operation.key, put?.expiresAtMs);
    return kept === undefined ? operation : { ...operation, requestId: KEPT_MARKS[kept] };
  });
  if (operations.every(({ requestId }) => requestId === undefined)) return;
  const payload = encodeOperations(operations);
  // A batch at the size limit goes without marks, rather than fail.
  if (payload.length + (decision.bulkDeletes?.bytes ?? 0) > LIMITS.batchBytesMax) return;
  write.decision = { ...decision, operations, payload };
}
