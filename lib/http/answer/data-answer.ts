/** Builds the responses to data calls, and defines the names, order and format of their headers. */
import type { BodyBudget, BodyReservation } from '../../base/body-budget.ts';
import { type ShiplogError, expectedError, isShiplogError } from '../../base/errors.ts';
import { type ByteRange, textOf } from '../../protocol/operation-codec.ts';
import { type Position, formatPosition, parsePosition } from '../../protocol/position.ts';
import { formatDeadline } from '../../protocol/row.ts';
import type { ReachedAck } from '../../protocol/ack-level.ts';
import { formatETag } from '../request/conditions.ts';
import { BINARY_TYPE, type ValueFormat } from '../request/media-type.ts';
import { needsEscape, rangeOf } from './json-value.ts';
import { reserveIfLarge } from './large-answer.ts';
import { headOf, problemOf } from './problem.ts';

export interface DataAnswer {
  readonly status: number;
  /** The headers in the order in which they are sent, including Content-Length. */
  readonly headers: Readonly<Record<string, string>>;
  readonly body: ByteRange;
  /**
   * A large body's reservation in the memory budget. Release it once the body is sent or the client has left.
   */
  readonly memory?: BodyReservation | undefined;
}

/** Every response to a data request has these headers. */
export const DATA_HEADERS = {
  Vary: 'Accept',
  'Cache-Control': 'no-cache, no-transform',
  'X-Content-Type-Options': 'nosniff',
} as const;

export const POSITION_HEADER = 'Shiplog-Position';
export const ETAG_HEADER = 'ETag';
export const ACK_HEADER = 'Shiplog-Ack';
export const EXPIRES_HEADER = 'Shiplog-Expires';
export const REPLAYED_HEADER = 'Shiplog-Replayed';
export const STEP_HEADER = 'Shiplog-Step';
export const WARNING_HEADER = 'Shiplog-Warning';

const CONTENT_TYPES: Readonly<Record<ValueFormat, string>> = {
  text: 'text/plain; charset=utf-8',
  json: 'application/json',
};

/** The status and headers that responses of one kind, such as "found, as JSON", share. */
export interface AnswerKind {
  readonly status: number;
  readonly format: ValueFormat;
  /**
   * The fixed headers, apart from Content-Length. They follow position, ETag and expiry. Without Content-Type, the
   * response has no body.
   */
  readonly headers: Readonly<Record<string, string>>;
  /**
   * The fixed text of the response head, serialized in advance. The parts that vary go in between.
   * - `beginning` is the status line, and then the header name `Shiplog-Position: `.
   * - `end` is the fixed headers, and then `Content-Length: ` if the response has a body.
   */
  readonly beginning: Buffer;
  readonly end: Buffer;
}

export const FOUND = {
  text: kindOf(200, 'text', CONTENT_TYPES.text),
  json: kindOf(200, 'json', CONTENT_TYPES.json),
  /** A binary value is sent as it is, so its ETag has the same form as that of plain text. */
  binary: kindOf(200, 'text', BINARY_TYPE),
} as const;
export const NOT_MODIFIED = { text: kindOf(304, 'text'), json: kindOf(304, 'json') } as const;
/** The kinds by format and ack level. The number of replicas bounds the number of levels. */
const WRITTEN: Readonly<Record<ValueFormat, Map<ReachedAck, AnswerKind>>> = {
  text: new Map(),
  json: new Map(),
};

/**
 * A response that keeps raw values, such as the position. `AnswerBuffer` writes them as bytes, and the `headers`
 * getter formats them as strings. Both must give the same result.
 */
export class UsualAnswer implements DataAnswer {
  readonly kind: AnswerKind;
  readonly position: Position;
  /** The position of the key's last write, sent as the ETag. Undefined if the response has no ETag. */
  readonly keyPosition: Position | undefined;
  readonly body: ByteRange;
  readonly memory: BodyReservation | undefined;
  /** When the key expires. Null if it never does, or if this response does not report the expiry. */
  readonly expiresAtMs: number | null;
  /** The value of `Shiplog-Step`. Every bounded read on a read replica has one. */
  readonly stamp: string | undefined;

  constructor(
    kind: AnswerKind,
    position: Position,
    keyPosition: Position | undefined,
    body: ByteRange,
    memory?: BodyReservation,
    expiresAtMs: number | null = null,
    stamp?: string,
  ) {
    this.kind = kind;
    this.position = position;
    this.keyPosition = keyPosition;
    this.body = body;
    this.memory = memory;
    this.expiresAtMs = expiresAtMs;
    this.stamp = stamp;
  }

  get status(): number {
    return this.kind.status;
  }

  get headers(): Readonly<Record<string, string>> {
    return {
      ...DATA_HEADERS,
      [POSITION_HEADER]: formatPosition(this.position),
      ...(this.keyPosition !== undefined && {
        [ETAG_HEADER]: formatETag(this.keyPosition, this.kind.format),
      }),
      ...(this.expiresAtMs !== null && { [EXPIRES_HEADER]: formatDeadline(this.expiresAtMs) }),
      ...this.kind.headers,
      ...(this.status !== 304 && { 'Content-Length': String(this.body.end - this.body.start) }),
      ...(this.stamp !== undefined && { [STEP_HEADER]: this.stamp }),
    };
  }
}

/** Adds `Shiplog-Step`. A usual answer stays one, because its head is written faster. */
export function withStamp(answer: DataAnswer, stamp: string): DataAnswer {
  if (!(answer instanceof UsualAnswer)) return withHeader(answer, STEP_HEADER, stamp);
  const { kind, position, keyPosition, body, memory, expiresAtMs } = answer;
  return new UsualAnswer(kind, position, keyPosition, body, memory, expiresAtMs, stamp);
}

/**
 * Returns the write's own position, even if the log has grown since. The client's reads may wait for it, and would
 * needlessly fail with `position-lost` if a failover kept the write but lost a higher position. An unsynced write
 * has no position yet, and gets `visible`.
 */
export function positionAfterWrite(
  { position }: { readonly position: Position | null },
  visible: Position,
): Position {
  return position ?? visible;
}

/**
 * Returns `visible`, unless the write was stored despite the error, as with `ack-timeout`. Its own position then
 * lets the client tell whether a replica has it.
 */
export function positionAfterProblem(error: unknown, visible: Position): Position {
  const isStored = isShiplogError(error, 'ack-timeout') || isShiplogError(error, 'not-shown-yet');
  return (isStored ? parsePosition(String(error.extra['position'])) : undefined) ?? visible;
}

/** Builds the response to a put or a delete. Only a put's response has an ETag. */
export function writtenAnswer(
  result: { readonly position: Position | null; readonly ack: ReachedAck },
  isPut: boolean,
  visible: Position,
): DataAnswer {
  return new UsualAnswer(
    writtenKind(result.ack, 'text'),
    positionAfterWrite(result, visible),
    isPut ? (result.position ?? undefined) : undefined,
    OK,
  );
}

/** Builds the response to an unconditional put that is synced on the primary (`ack=local`). */
export function putAnswer(position: Position): DataAnswer {
  return new UsualAnswer(PUT, position, position, OK);
}

/** A JSON response has `count` as a string, because many parsers round large numbers. */
export function countedAnswer(
  result: { readonly position: Position | null; readonly ack: ReachedAck },
  count: string,
  format: ValueFormat,
  visible: Position,
): DataAnswer {
  return new UsualAnswer(
    writtenKind(result.ack, format),
    positionAfterWrite(result, visible),
    result.position ?? undefined,
    rangeOf(format === 'json' ? `"${count}"` : count),
  );
}

export function writtenKind(ack: ReachedAck, format: ValueFormat): AnswerKind {
  if (!WRITTEN[format].has(ack)) WRITTEN[format].set(ack, kindOf(200, format, CONTENT_TYPES[format], ack));
  return WRITTEN[format].get(ack)!;
}

/** If `answer` was built by `putAnswer`, returns the log position of the put. Otherwise returns undefined. */
export function positionOfPut(answer: DataAnswer): Position | undefined {
  return answer instanceof UsualAnswer &&
    answer.stamp === undefined &&
    answer.body === OK &&
    answer.kind === PUT &&
    answer.position === answer.keyPosition
    ? answer.position
    : undefined;
}

export function withHeader(
  { status, headers, body, memory }: DataAnswer,
  name: string,
  value: string,
): DataAnswer {
  return { status, headers: { ...headers, [name]: value }, body, memory };
}

/** Adds the `Shiplog-Replayed` header if the request is a retry of a write that was already executed. */
export function withReplay(answer: DataAnswer, { isReplayed }: { readonly isReplayed?: true }): DataAnswer {
  return isReplayed === true ? withHeader(answer, REPLAYED_HEADER, 'true') : answer;
}

/**
 * Builds the response to a read of many keys.
 * @throws ShiplogError `overloaded`.
 */
export function documentAnswer(
  format: ValueFormat,
  position: Position,
  text: string,
  largeAnswers: BodyBudget,
): DataAnswer {
  const body = rangeOf(text);
  return new UsualAnswer(FOUND[format], position, undefined, body, reserveIfLarge(largeAnswers, body));
}

/**
 * Builds an error response.
 * @param before the headers that were already determined when the request failed.
 */
export function problemAnswer(
  error: unknown,
  visible: Position,
  before: Readonly<Record<string, string>> = {},
): DataAnswer {
  const { status, headers, body } = problemOf(error);
  const bytes = rangeOf(body);
  return {
    status,
    headers: {
      ...DATA_HEADERS,
      ...before,
      ...headers,
      'Content-Length': String(bytes.end),
      [POSITION_HEADER]: formatPosition(positionAfterProblem(error, visible)),
    },
    body: bytes,
  };
}

/** Builds the 412 response for a request whose condition does not hold. */
export function preconditionFailed(
  current: Position | null,
  format: ValueFormat,
  visible: Position,
): DataAnswer {
  const error = expectedError(
    'precondition-failed',
    current === null
      ? 'the key does not exist'
      : `the last write of the key has the position ${formatPosition(current)}`,
  );
  return problemAnswer(error, visible, {
    [POSITION_HEADER]: '',
    ...(current !== null && { [ETAG_HEADER]: formatETag(current, format) }),
  });
}

export function noSuchKey(key: string): ShiplogError {
  return expectedError(
    'not-found',
    `there is no key ${JSON.stringify(key.length > 100 ? `${key.slice(0, 100)}…` : key)}`,
  );
}

const MARK = 'MARK';
const NO_KEY = problemOf(noSuchKey(MARK));
const MISSING = kindOf(NO_KEY.status, 'text', NO_KEY.headers['Content-Type']);
const [BEFORE_KEY, BEHIND_KEY] = NO_KEY.body.split(MARK).map((text) => Buffer.from(text)) as [Buffer, Buffer];

/** Misses are common, so this uses a template where it can. The result equals that of `noSuchKey`. */
export function missingAnswer(key: ByteRange, visible: Position): DataAnswer {
  const { bytes, start, end } = key;
  if (end - start > 100 || needsEscape(key)) return problemAnswer(noSuchKey(textOf(key)), visible);
  return new UsualAnswer(
    MISSING,
    visible,
    undefined,
    rangeOf(Buffer.concat([BEFORE_KEY, bytes.subarray(start, end), BEHIND_KEY])),
  );
}

export const NO_BODY = rangeOf('');
export const OK = rangeOf('OK');
const PUT = writtenKind('local', 'text');

function kindOf(status: number, format: ValueFormat, contentType?: string, ack?: ReachedAck): AnswerKind {
  const headers = {
    ...(ack !== undefined && { [ACK_HEADER]: String(ack) }),
    ...(contentType !== undefined && { 'Content-Type': contentType }),
  };
  const lines = Object.entries(headers)
    .map(([name, value]) => `\r\n${name}: ${value}`)
    .join('');
  const beginning = Buffer.from(headOf({ status, headers: { ...DATA_HEADERS, [POSITION_HEADER]: '' } }));
  return {
    status,
    format,
    headers,
    beginning,
    end: Buffer.from(contentType === undefined ? lines : `${lines}\r\nContent-Length: `),
  };
}
