/** Holds the validation and the responses shared by the `set`, `del`, `incr` and `touch` requests. */
import { ShiplogError, unreachable } from '../../base/errors.ts';
import type { ByteRange } from '../../protocol/operation-codec.ts';
import type { RequestedOperation } from '../../protocol/requested-operation.ts';
import type { Value } from '../../protocol/value.ts';
import type { WriteResult } from '../../services/write-api.ts';
import {
  type DataAnswer,
  countedAnswer,
  noSuchKey,
  preconditionFailed,
  problemAnswer,
  withReplay,
  writtenAnswer,
} from '../answer/data-answer.ts';
import { rangeOf } from '../answer/json-value.ts';
import type { BodyBounds } from '../request/body-bounds.ts';
import { type RequestContent, checkIdempotencyKey } from '../request/idempotency-key.ts';
import { MIN_HEADER } from '../request/parameters.ts';
import type { RequestHead } from './request-head.ts';
import type { DataRequest } from './data-request.ts';
import type { ParsedWrite, WriteCall } from './write-call.ts';

export const ONE_KEY_HEADERS = [MIN_HEADER, 'Idempotency-Key', 'If-Match', 'If-None-Match'];

/**
 * Validates everything but the body. Most checks just read a getter, which throws on invalid input. If a
 * request has several faults, the order of the checks decides which one is reported.
 * @throws ShiplogError
 */
export function admitWrite(request: DataRequest): void {
  const { head } = request;
  // Refuse a URL that ends in a bare question mark, such as `/set/why?`. The client probably means the key
  // `why?`, but the write would go to the key `why`.
  if (head.search !== '' && head.query.size === 0) {
    throw new ShiplogError(
      'unknown-parameter',
      'the target ends with a question mark and has no parameter; ' +
        'a question mark inside a key is written %3F',
    );
  }
  void [
    head.parameters,
    head.expiry,
    request.key,
    head.method !== 'DELETE' && head.bodyKind,
    head.writeCondition,
  ];
  checkIdempotencyKey(head);
}

/**
 * Refuses a request whose `Content-Length` announces a body.
 * @param hint tells the client where that content belongs.
 * @throws ShiplogError
 */
export function refuseBody({ headers }: RequestHead, hint: string): void {
  if ((headers['content-length'] ?? '0') !== '0') throw unexpectedBody(hint);
}

/**
 * Returns a limit of zero for a chunked body, because only reading shows whether it is empty. `refuseBody` covers
 * other requests.
 */
export function emptyBodyBounds({ headers }: RequestHead, hint: string): BodyBounds | undefined {
  if (headers['transfer-encoding'] === undefined) return undefined;
  return { bytesMax: 0, tooLarge: () => unexpectedBody(hint) };
}

function unexpectedBody(hint: string): ShiplogError {
  return new ShiplogError('bad-request', `the request has a body, expected none: ${hint}`);
}

/** Builds a write of one operation, with the request's condition and idempotency key. */
export function singleWrite(call: WriteCall, operation: RequestedOperation): ParsedWrite {
  const { head } = call.request;
  return (writes) => {
    const content = contentOf(operation.kind, operation.key, 'value' in operation ? operation.value : '');
    writes.execute({
      kind: 'single',
      operation,
      condition: head.writeCondition,
      durability: head.parameters.durability,
      quotaName: call.request.grant.quotaName,
      request: call.idempotentRequestOf(content),
      onResult: (result) => call.respond(withReplay(answerTo(result, operation, call), result)),
      onFailed: (error) => call.onFailed(error),
    });
  };
}

/**
 * Describes what a request writes to one key, for the hash that tells a retry from a different request. The
 * log stores that hash, so this layout must never change.
 */
export function contentOf(
  kind: RequestedOperation['kind'],
  key: string | ByteRange,
  value: Value | ByteRange,
): RequestContent {
  return [kind, ' ', key, '\0', Buffer.isBuffer(value) ? rangeOf(value) : value];
}

function answerTo(result: WriteResult, operation: RequestedOperation, call: WriteCall): DataAnswer {
  const visible = (result.outcome === 'written' ? undefined : result.decidedAt) ?? call.visiblePosition();
  const isPut = operation.kind !== 'delete';
  switch (result.outcome) {
    case 'written':
      return result.count === undefined
        ? writtenAnswer(result, isPut, visible)
        : countedAnswer(result, result.count, call.request.head.format, visible);
    case 'precondition-failed':
      // A failed `If-Match` or `If-None-Match` gives 412. But deleting a missing key gives 404, because HTTP
      // ignores the condition of a request that would fail anyway (RFC 9110, 13.2.1).
      if (result.current !== null || isPut) return preconditionFailed(result.current, 'text', visible);
      return problemAnswer(noSuchKey(operation.key), visible);
    case 'absent':
      return problemAnswer(noSuchKey(operation.key), visible);
    default:
      return unreachable(result);
  }
}
