/** `POST /batch` with what a gateway adds: the client's role in a job queue, a staged transaction's step, a flush's note. */
import * as v from 'valibot';
import { ShiplogError } from '../../base/errors.ts';
import { ID, WHOLE_NUMBER } from '../../base/schema.ts';
import { bulkChangeFields } from '../../env/observe/bulk-change.ts';
import { UsualAnswer, writtenKind } from '../../http/answer/data-answer.ts';
import { rangeOf } from '../../http/answer/json-value.ts';
import { BATCH_SHAPE, admitKeys, batchOf, writesIn } from '../../http/data/batch.ts';
import { documentIn } from '../../http/data/many-keys.ts';
import type { ParsedWrite, WriteCall } from '../../http/data/write-call.ts';
import { plainSetsIn } from '../../http/request/plain-sets.ts';
import type { ByteRange } from '../../protocol/operation-codec.ts';
import { formatPosition } from '../../protocol/position.ts';
import type { Batch, BatchWrite } from '../../services/write-api.ts';
import type { RedisSupport } from '../primary/redis-support.ts';
import { FLUSH_HEADER, parseFlushNote } from '../protocol/flush-note.ts';
import {
  DECLARED_HEADER,
  DISCARDS_HEADER,
  ROLE_HEADER,
  decodeRole,
  isRoleField,
} from '../protocol/redis-document.ts';
import {
  type StagingAnswer,
  type StagingStep,
  type WritingStep,
  isStagingStep,
} from '../protocol/staging-document.ts';

interface GatewayBatch {
  readonly writes: readonly BatchWrite[];
  readonly step?: StagingStep | WritingStep | undefined;
}

const STEP = v.variant('step', [
  v.object({ id: ID, step: v.literal('stage'), attempt: WHOLE_NUMBER, part: WHOLE_NUMBER }),
  v.object({ id: ID, step: v.literal('commit'), attempt: WHOLE_NUMBER, partCount: WHOLE_NUMBER }),
  v.object({ id: ID, step: v.picklist(['renew', 'abort', 'write']) }),
]);

export function parseBatch(redis: RedisSupport, call: WriteCall, body: ByteRange): ParsedWrite {
  const { head, grant } = call.request;
  const puts = plainSetsIn(body);
  const { writes, step }: GatewayBatch = puts ? { writes: [] } : batchIn(body, grant.namespace);
  admitKeys(call, puts ?? writes);
  if (isStagingStep(step)) {
    return () =>
      void redis.stage(step, writes).then(
        (answer) => respond(call, answer),
        (error: unknown) => call.onFailed(error),
      );
  }
  const role = head.headers[ROLE_HEADER];
  const isDeclared = head.headers[DECLARED_HEADER] === 'true';
  const origin = { role: isRoleField(role) ? decodeRole({ role, isDeclared }) : undefined, step };
  const discarded = head.headers[DISCARDS_HEADER] === 'true' ? writes : [];
  const hooks = redis.batchHooks(origin, call.request.firstKey!, discarded);
  const flush = head.headers[FLUSH_HEADER];
  return (service) => {
    const batch = batchOf(call, body, puts ?? writes, hooks);
    service.execute(typeof flush === 'string' ? loggingFlush(redis, call, batch, flush) : batch);
  };
}

/** Logs the flush that the batch begins or ends. An invalid note is no reason to refuse the deletes. */
function loggingFlush({ logger }: RedisSupport, call: WriteCall, batch: Batch, header: string): Batch {
  const note = parseFlushNote(header);
  if (note === undefined) return batch;
  const { stage, prefix, positionBefore, keys, ...origin } = note;
  const { grant, requester } = call.request;
  const onResult: Batch['onResult'] = (result) => {
    if (result.outcome === 'written') {
      const end = { keys, position: formatPosition(result.position ?? call.visiblePosition()) };
      logger.info(`a flush ${stage}`, {
        token: grant.name,
        client: requester.address,
        ...origin,
        ...bulkChangeFields({ range: { prefix }, positionBefore, ...(stage !== 'begins' && end) }),
      });
    }
    batch.onResult(result);
  };
  return { ...batch, onResult };
}

function batchIn(body: ByteRange, namespace: string): GatewayBatch {
  const { transaction, ...document } = documentIn(body, BATCH_SHAPE);
  const step = transaction === undefined ? undefined : transactionStepIn(transaction, namespace);
  return { writes: writesIn(document, isStagingStep(step)), step };
}

function respond(call: WriteCall, answer: StagingAnswer): void {
  const body = rangeOf(`${JSON.stringify(answer)}\n`);
  call.respond(new UsualAnswer(writtenKind('memory', 'json'), call.visiblePosition(), undefined, body));
}

/**
 * Validates the member `transaction` of a batch.
 * @param namespace is put in front of the id, so that no token can reach the transactions of another.
 * @throws ShiplogError `bad-request`.
 */
function transactionStepIn(member: unknown, namespace: string): StagingStep | WritingStep {
  const { success, output } = v.safeParse(STEP, member);
  if (!success) {
    throw new ShiplogError('bad-request', 'the field "transaction" is only for Redis gateways: leave it out');
  }
  return { ...output, id: `${namespace}/${output.id}` };
}
