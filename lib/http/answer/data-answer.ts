/**
 * What data calls are answered with: the one place that knows the names, the order and the form of it all.
 */
import type { BodyBudget, BodyReservation } from '../../base/body-budget.ts';
import { type ShiplogError, expectedError, isShiplogError } from '../../base/errors.ts';
import { type ByteRange, textOf } from '../../protocol/operation-codec.ts';
import { type Position, formatPosition, parsePosition } from '../../protocol/position.ts';
import { formatDeadline } from '../../protocol/row.ts';
import type { ReachedAck } from '../../protocol/ack-level.ts';
import { formatETag } from '../request/conditions.ts';
import type { ValueFormat } from '../request/media-type.ts';
import { needsEscape, rangeOf } from './json-value.ts';
import { reserveIfLarge } from './large-answer.ts';
import { headOf, problemOf } from './problem.ts';

export interface DataAnswer {
  readonly status: number;
  /** In the order in which they are sent, the length of the body among them. */
  readonly headers: Readonly<Record<string, string>>;
  readonly body: ByteRange;
  /**
   * What a large body has taken of the memory for such: to be released once it is sent, or nobody is left to
   * read it.
   */
  readonly memory?: BodyReservation | undefined;
}

/** Of every answer to a data request. */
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

const CONTENT_TYPES: Readonly<Record<ValueFormat, string>> = {
  text: 'text/plain; charset=utf-8',
  json: 'application/json',
};

/** What the answers of one kind have in common. */
export interface AnswerKind {
  readonly status: number;
  readonly format: ValueFormat;
  /** Those behind the ones that differ, but for the length. Without a type there is no body. */
  readonly headers: Readonly<Record<string, string>>;
  /** The head as bytes: up to the position, and from those headers up to the length. */
  readonly beginning: Buffer;
  readonly end: Buffer;
}

export const FOUND = {
  text: kindOf(200, 'text', CONTENT_TYPES.text),
  json: kindOf(200, 'json', CONTENT_TYPES.json),
} as const;
export const NOT_MODIFIED = { text: kindOf(304, 'text'), json: kindOf(304, 'json') } as const;
/** By what was reached: there are no more of them than replicas. */
const WRITTEN: Readonly<Record<ValueFormat, Map<ReachedAck, AnswerKind>>> = {
  text: new Map(),
  json: new Map(),
};

/** What nearly all requests get. `AnswerBuffer` writes the same headers without making strings of them. */
export class UsualAnswer implements DataAnswer {
  readonly kind: AnswerKind;
  readonly position: Position;
  /** Of the key's last write; undefined where that has none yet. */
  readonly keyPosition: Position | undefined;
  readonly body: ByteRange;
  readonly memory: BodyReservation | undefined;
  /** The key's deadline; null = never, or nothing is said of it. */
  readonly expiresAtMs: number | null;

  constructor(
    kind: AnswerKind,
    position: Position,
    keyPosition: Position | undefined,
    body: ByteRange,
    memory?: BodyReservation,
    expiresAtMs: number | null = null,
  ) {
    this.kind = kind;
    this.position = position;
    this.keyPosition = keyPosition;
    this.body = body;
    this.memory = memory;
    this.expiresAtMs = expiresAtMs;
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
    };
  }
}

/**
 * The answer to a write names its own position, though later ones may be visible: a failover could lose those
 * and keep this write, and whoever hands the position back would hear that it is lost. A write that is not
 * synced has none yet.
 */
export function positionAfterWrite(
  { position }: { readonly position: Position | null },
  visible: Position,
): Position {
  return position ?? visible;
}

/**
 * The same for a write that is stored, though the answer is an error: whoever hands an earlier position to a
 * replica would take its answer for a confirmation of this write.
 */
export function positionAfterProblem(error: unknown, visible: Position): Position {
  const isStored = isShiplogError(error, 'ack-timeout') || isShiplogError(error, 'not-shown-yet');
  return (isStored ? parsePosition(String(error.extra['position'])) : undefined) ?? visible;
}

/** @param result of a put or a delete; only a put leaves a key that has an ETag. */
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

/** Says nothing but that a put is on the primary's disk. */
export function putAnswer(position: Position): DataAnswer {
  return new UsualAnswer(PUT, position, position, OK);
}

/**
 * @param count what an increment has made of the value; as JSON it is a string, as in an answer to `/get`:
 * many programs would round a number.
 */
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

/** Of a `putAnswer`; else undefined. */
export function positionOfPut(answer: DataAnswer): Position | undefined {
  return answer instanceof UsualAnswer &&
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

/** Says where it is the first answer to a request that has come again. */
export function withReplay(answer: DataAnswer, { isReplayed }: { readonly isReplayed?: true }): DataAnswer {
  return isReplayed === true ? withHeader(answer, REPLAYED_HEADER, 'true') : answer;
}

/**
 * What a read of many keys gets.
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

/** @param before headers that were known by the time at which it failed. */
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

/** The condition of a request does not hold. */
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

/**
 * What `noSuchKey` would be answered with. Programs ask all day for keys that may not exist, so the text is
 * made once.
 */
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
