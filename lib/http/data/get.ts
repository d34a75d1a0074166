/** `GET /get/KEY` returns a value, as text, as JSON or as raw bytes. */
import { type ByteRange, type ValueRange, textOf, valueOfRange } from '../../protocol/operation-codec.ts';
import type { Position } from '../../protocol/position.ts';
import { isBinary } from '../../protocol/value.ts';
import type { ReadResult } from '../../services/read-api.ts';
import type { ReadService } from '../../services/read-service.ts';
import { keyInPath } from '../access/prefix-rules.ts';
import { binaryValue } from '../answer/binary-value.ts';
import {
  type DataAnswer,
  FOUND,
  NOT_MODIFIED,
  NO_BODY,
  UsualAnswer,
  missingAnswer,
  preconditionFailed,
} from '../answer/data-answer.ts';
import { jsonOf, rangeOf } from '../answer/json-value.ts';
import { LARGE_ANSWER_BYTES, checkJsonBudget, reserveIfLarge, untilTurn } from '../answer/large-answer.ts';
import { evaluateRead } from '../request/conditions.ts';
import { BINARY_TYPE, acceptsOnlyText } from '../request/media-type.ts';
import { READ_PARAMETERS } from '../request/parameters.ts';
import type { CallContext, DataCall, DataRequest } from './data-request.ts';
import {
  isFresh,
  isReplicated,
  levelOf,
  mayReadNow,
  replicatedPosition,
  untilEverywhere,
  untilFillsShown,
  untilShown,
} from './until-shown.ts';

type Answering = DataAnswer | Promise<DataAnswer>;

export const GET: DataCall = {
  methods: ['GET'],
  path: '/get/',
  scope: 'client-read',
  prefixRule: keyInPath,
  query: READ_PARAMETERS,
  bodies: 'none',
  isRead: true,
  answer: get,
};

function get(request: DataRequest, calls: CallContext): Answering {
  const { node } = calls;
  const {
    head: { parameters: asked },
    key,
  } = request;
  calls.noteKey(request, key);
  if (!isFresh(node, asked)) return readAfter(untilShown(request, node, asked), request, calls, false);
  const cached = cachedRow(node.reads, key);
  if (cached !== undefined) return whenEverywhere(cached ?? undefined, request, calls, false);
  const text = textOf(key);
  const prefetching = calls.prefetch(request, [text]);
  if (prefetching !== undefined) return readAfter(prefetching, request, calls, false);
  return whenEverywhere(rowOf(node.reads.read(text)), request, calls, false);
}

/**
 * Reads the key after a wait, as a copy: the row cache could be overwritten before the response is sent.
 * @param hasTurn true if `waiting` comes from `untilTurn`. Only then may a large value be encoded as JSON.
 */
async function readAfter(
  waiting: Promise<void>,
  request: DataRequest,
  calls: CallContext,
  hasTurn: boolean,
): Promise<DataAnswer> {
  request.keep();
  await waiting;
  return whenEverywhere(rowOf(calls.node.reads.read(textOf(request.key))), request, calls, hasTurn);
}

/** Responds with `row` after `untilEverywhere`. */
function whenEverywhere(
  row: Row | undefined,
  request: DataRequest,
  calls: CallContext,
  hasTurn: boolean,
): Answering {
  const { node } = calls;
  const { parameters } = request.head;
  // Checking a lease reads two clocks. One check after the lookup does for the wait, and for the warning too.
  const isInStep = node.step.doubt === undefined;
  const needsCheck = !isInStep || typeof levelOf(node, parameters) === 'number';
  if (needsCheck && request.readIndex === undefined && !mayReadNow(node, parameters)) {
    return readAfter(untilShown(request, node, parameters), request, calls, hasTurn);
  }
  const filling = row === undefined && untilFillsShown(request, node, () => [textOf(request.key)]);
  if (filling) return readAfter(filling, request, calls, false);
  // Take the position before any wait, so that it matches `row`. A watch from a later position would miss a
  // change during the wait.
  const lsn = row?.position.lsn;
  const visible = isReplicated(request, node)
    ? node.reads.visiblePosition()
    : replicatedPosition(request, node, node.step.dependsOnLsn(lsn, request.key));
  const waiting = untilEverywhere(request, node, lsn, request.key, isInStep);
  if (waiting === undefined) return answerWith(row, visible, request, calls, hasTurn);
  request.keep();
  const kept =
    row === undefined || typeof row.value === 'string'
      ? row
      : rowOf({ ...row, value: valueOfRange(row.value) });
  return waiting.then(() => answerWith(kept, visible, request, calls, hasTurn));
}

function answerWith(
  row: Row | undefined,
  visible: Position,
  request: DataRequest,
  calls: CallContext,
  hasTurn: boolean,
): Answering {
  const { method, headers, isConditional } = request.head;
  if (row === undefined) return missingAnswer(request.key, visible);
  const { value, position, expiresAtMs = null } = row;
  const isRaw = typeof value !== 'string' && value.isBinary === true;
  // This refusal comes first, because HTTP ignores the condition of a request that would fail anyway.
  if (isRaw && acceptsOnlyText(headers.accept)) {
    throw binaryValue(textOf(request.key), `send Accept: ${BINARY_TYPE}`);
  }
  const format = isRaw ? 'text' : request.head.format;
  const verdict = isConditional ? evaluateRead(headers, position, format) : 'send';
  if (verdict === 'not-modified') {
    return new UsualAnswer(NOT_MODIFIED[format], visible, position, NO_BODY, undefined, expiresAtMs);
  }
  if (verdict === 'precondition-failed') return preconditionFailed(position, format, visible);

  const length = typeof value === 'string' ? value.length : value.end - value.start;
  if (format === 'json' && length >= LARGE_ANSWER_BYTES) {
    if (method === 'HEAD') {
      return unmeasured(new UsualAnswer(FOUND.json, visible, position, NO_BODY, undefined, expiresAtMs));
    }
    if (!hasTurn) return readAfter(untilTurn(request.requester, calls.clock), request, calls, true);
    checkJsonBudget(calls.largeAnswers, length);
  }
  const body = format === 'json' ? jsonOf(value) : typeof value === 'string' ? rangeOf(value) : value;
  return new UsualAnswer(
    isRaw ? FOUND.binary : FOUND[format],
    visible,
    position,
    body,
    method === 'HEAD' ? undefined : reserveIfLarge(calls.largeAnswers, body),
    expiresAtMs,
  );
}

interface Row {
  readonly value: ValueRange | string;
  readonly position: Position;
  readonly expiresAtMs?: number | null;
}

/** Turns a binary value into a range, so that it takes the same path as a value from the row cache. */
function rowOf(found: ReadResult | undefined): Row | undefined {
  if (found === undefined) return undefined;
  const { value, position, expiresAtMs = null } = found;
  return { value: isBinary(value) ? { ...rangeOf(value), isBinary: true } : value, position, expiresAtMs };
}

/** Creates no string. Returns null if the key is known to be missing, and undefined on a cache miss. */
function cachedRow(reads: ReadService, key: ByteRange): Row | null | undefined {
  const hot = reads.hotReads();
  const row = hot?.rows.find(key.bytes, key.start, key.end);
  if (hot === undefined || row === undefined) return undefined;
  hot.noteRead();
  if (row.isAbsent) return null;
  const { expiresAtMs } = row;
  const range = { bytes: row.bytes, start: row.valueStart, end: row.valueEnd };
  return {
    // A range of text keeps the shape of all other ranges, so the code that copies it stays optimized.
    value: row.isBinary ? { ...range, isBinary: true } : range,
    position: hot.history.positionOf(row.lsn),
    expiresAtMs: expiresAtMs === null ? null : hot.timeOfDay.shownDeadline(expiresAtMs),
  };
}

/** HEAD omits the `Content-Length` of a large JSON value, because encoding it is expensive. */
function unmeasured({ status, headers, body }: DataAnswer): DataAnswer {
  const { 'Content-Length': _length, ...others } = headers;
  return { status, headers: others, body };
}
