/** What puts and deletes of one key have in common. */
import { ShiplogError, unreachable } from '../../base/errors.ts';
import type { ByteRange } from '../../base/operation-codec.ts';
import { formatPosition } from '../../base/position.ts';
import type { NodeApi, WantedOperation, WriteResult } from '../../node/node-api.ts';
import { type DataAnswer, POSITION_HEADER, countedAnswer, noSuchKey, preconditionFailed, problemAnswer, replayedAnswer, writtenAnswer } from '../answer/data-answer.ts';
import { decodeKey } from '../request/key.ts';
import { checkIdempotencyKey, repeatableRequest } from '../request/repeatable-request.ts';
import { refuseBareQuestionMark } from '../request/request-target.ts';
import type { RequestHead } from '../request/request-head.ts';
import type { DataRequest } from './data-request.ts';
import { type PendingPut, ToldWrite } from './pending-put.ts';
import { untilShown } from './until-shown.ts';
import { isLocal, passOn } from './write-route.ts';

/** Judges all but the body, in the order in which it is told. @returns the key. @throws ShiplogError */
export function admitWrite({ head, key, method }: DataRequest): ByteRange {
  if (head.search !== '') refuseBareQuestionMark(head.search);
  void head.writing;
  void head.expiry;
  const decoded = decodeKey(key);
  if (method !== 'DELETE') void head.bodyKind;
  void head.writeCondition;
  checkIdempotencyKey(head);
  return decoded;
}

/** @param hint where its content belongs. @throws ShiplogError `bad-request`. */
export function refuseBody({ headers }: RequestHead, hint: string): void {
  if ((headers['content-length'] ?? '0') !== '0' || headers['transfer-encoding'] !== undefined) throw new ShiplogError('bad-request', `the request has a body, expected none: ${hint}`);
}

/** Carries out a write whose head says all: at once where that is possible. */
export function carryOutBodiless(request: DataRequest, node: NodeApi, operation: WantedOperation): PendingPut | Promise<DataAnswer> {
  const atOnce = carryOutAtOnce(request, node, () => operation);
  if (atOnce !== undefined) return atOnce;
  request.keep();
  return carryOut(request, node, operation, undefined);
}

/** Without a promise, where nothing has to be asked or waited for before it. @returns undefined where something has. */
export function carryOutAtOnce(request: DataRequest, node: NodeApi, operationIn: () => WantedOperation): PendingPut | undefined {
  const { writing, writeCondition } = request.head;
  if (writing.min !== undefined || !isLocal(request, node)) return undefined;
  const operation = operationIn();
  const repeatable = repeatableRequest(request, contentOf(operation));
  return new ToldWrite((listener) => node.tell(operation, writeCondition, listener, writing.durability, repeatable), (result) => answerToWrite(result, operation, request.head, node));
}

/** @param body as it came, for the node that has to do it. */
export async function carryOut(request: DataRequest, node: NodeApi, operation: WantedOperation, body: ByteRange | undefined): Promise<DataAnswer> {
  const { writing, writeCondition } = request.head;
  if (writing.min !== undefined) await untilShown(request, node, writing);
  const answer = await passOn(request, node, body);
  if (answer !== undefined) return answer;
  return answerToWrite(await node.write(operation, writeCondition, writing.durability, repeatableRequest(request, contentOf(operation))), operation, request.head, node);
}

function contentOf(operation: WantedOperation): string {
  return `${operation.kind} ${operation.key}\0${operation.kind === 'put' || operation.kind === 'timed-put' ? operation.value : ''}`;
}

function answerToWrite(result: WriteResult, operation: WantedOperation, head: RequestHead, node: NodeApi): DataAnswer {
  const answer = firstAnswerTo(result, operation, head, node);
  return result.isReplayed === true ? replayedAnswer(answer) : answer;
}

function firstAnswerTo(result: WriteResult, operation: WantedOperation, head: RequestHead, node: NodeApi): DataAnswer {
  const visible = node.visiblePosition();
  const isPut = operation.kind !== 'delete';
  switch (result.outcome) {
    case 'written':
      return result.count === undefined ? writtenAnswer(result, isPut, visible) : countedAnswer(result, result.count, head.format, visible);
    case 'precondition-failed':
      // Conditions count only where the request would succeed without them (RFC 9110, 13.2.1).
      if (result.current !== null || isPut) return preconditionFailed(result.current, 'text', visible);
      return problemAnswer(noSuchKey(operation.key), visible, { [POSITION_HEADER]: formatPosition(visible) });
    case 'absent':
      return problemAnswer(noSuchKey(operation.key), visible, { [POSITION_HEADER]: formatPosition(visible) });
    default:
      return unreachable(result);
  }
}
