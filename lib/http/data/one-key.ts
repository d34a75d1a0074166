/** What the writes of one key have in common. */
import { ShiplogError, unreachable } from '../../base/errors.ts';
import type { NodeApi } from '../../node/node-api.ts';
import type { RequestedOperation } from '../../protocol/requested-operation.ts';
import type { WriteResult } from '../../data/write-api.ts';
import {
  type DataAnswer,
  countedAnswer,
  noSuchKey,
  preconditionFailed,
  problemAnswer,
  withReplay,
  writtenAnswer,
} from '../answer/data-answer.ts';
import { checkIdempotencyKey, idempotentRequestOf } from '../request/idempotency-key.ts';
import type { RequestHead } from '../request/request-head.ts';
import type { BodyBounds, DataRequest } from './data-request.ts';
import type { CarryOut } from './write.ts';

/**
 * Judges all but the body, in the order in which it is told.
 * @throws ShiplogError
 */
export function admitWrite(request: DataRequest): void {
  const { head } = request;
  // It was meant as a part of the key, and another key would be written.
  if (head.search !== '' && head.query.size === 0) {
    throw new ShiplogError(
      'unknown-parameter',
      'the target ends with a question mark and has no parameter; ' +
        'a question mark inside a key is written %3F',
    );
  }
  void [
    head.writing,
    head.expiry,
    request.key,
    head.method !== 'DELETE' && head.bodyKind,
    head.writeCondition,
  ];
  checkIdempotencyKey(head);
}

/**
 * Refuses a body that the head announces.
 * @param hint where its content belongs.
 * @throws ShiplogError
 */
export function refuseBody({ headers }: RequestHead, hint: string): void {
  if ((headers['content-length'] ?? '0') !== '0') throw unexpectedBody(hint);
}

/**
 * The bounds for a call that takes no body. A chunked body has to be read, because it may turn out empty.
 * @param hint as for `refuseBody`.
 */
export function emptyBodyBounds({ headers }: RequestHead, hint: string): BodyBounds | undefined {
  if (headers['transfer-encoding'] === undefined) return undefined;
  return { bytesMax: 0, tooLarge: () => unexpectedBody(hint) };
}

function unexpectedBody(hint: string): ShiplogError {
  return new ShiplogError('bad-request', `the request has a body, expected none: ${hint}`);
}

export function carryingOut(request: DataRequest, operation: RequestedOperation): CarryOut {
  const { head } = request;
  return (node, write) => {
    const onOther = (result: WriteResult): void =>
      write.tell(withReplay(answerTo(result, operation, head, node), result));
    const content = `${operation.kind} ${operation.key}\0${'value' in operation ? operation.value : ''}`;
    node.tell(
      operation,
      head.writeCondition,
      { onOther, onFailed: (error) => write.onFailed(error) },
      head.writing.durability,
      idempotentRequestOf(request, content),
    );
  };
}

function answerTo(
  result: WriteResult,
  operation: RequestedOperation,
  head: RequestHead,
  node: NodeApi,
): DataAnswer {
  const visible = (result.outcome === 'written' ? undefined : result.decidedAt) ?? node.visiblePosition();
  const isPut = operation.kind !== 'delete';
  switch (result.outcome) {
    case 'written':
      return result.count === undefined
        ? writtenAnswer(result, isPut, visible)
        : countedAnswer(result, result.count, head.format, visible);
    case 'precondition-failed':
      // Conditions count only where the request would succeed without them (RFC 9110, 13.2.1).
      if (result.current !== null || isPut) return preconditionFailed(result.current, 'text', visible);
      return problemAnswer(noSuchKey(operation.key), visible);
    case 'absent':
      return problemAnswer(noSuchKey(operation.key), visible);
    default:
      return unreachable(result);
  }
}
