/** What data calls are answered with: the one place that knows the names, the order and the form of it all. */
import { type ShiplogError, expectedError, isShiplogError } from '../../base/errors.ts';
import { type ByteRange, textOf } from '../../base/operation-codec.ts';
import { type Position, formatPosition, parsePosition } from '../../base/position.ts';
import { formatDeadline } from '../../base/row.ts';
import type { ReachedAck, StepDoubt } from '../../node/node-api.ts';
import { formatETag } from '../request/conditions.ts';
import type { ValueFormat } from '../request/media-type.ts';
import { needsEscape, rangeOf } from './json-value.ts';
import type { HeldMemory } from './large-answer.ts';
import { problemOf } from './problem.ts';

export interface DataAnswer {
  readonly status: number;
  /** In the order in which they are sent, the length of the body among them. */
  readonly headers: Readonly<Record<string, string>>;
  /** Valid until the end of the turn in which the answer is given. */
  readonly body: ByteRange;
  /** What a large body has taken of the memory for such. */
  readonly memory?: HeldMemory | undefined;
}

/** Of every answer to a data request. */
export const DATA_HEADERS = {
  'Vary': 'Accept',
  'Cache-Control': 'no-cache, no-transform',
  'X-Content-Type-Options': 'nosniff',
} as const;

export const POSITION_HEADER = 'Shiplog-Position';
export const ETAG_HEADER = 'ETag';
export const ACK_HEADER = 'Shiplog-Ack';
export const EXPIRES_HEADER = 'Shiplog-Expires';
export const REPLAYED_HEADER = 'Shiplog-Replayed';
export const STEP_HEADER = 'Shiplog-Step';

export const CONTENT_TYPES: Readonly<Record<ValueFormat, string>> = { text: 'text/plain; charset=utf-8', json: 'application/json' };

/** What the answers of one kind have in common. */
export interface KeyAnswerKind {
  readonly status: number;
  readonly format: ValueFormat;
  readonly hasBody: boolean;
  readonly ack: ReachedAck | undefined;
  readonly contentType: string;
}

export const FOUND: Readonly<Record<ValueFormat, KeyAnswerKind>> = { text: kindOf({ format: 'text' }), json: kindOf({ format: 'json' }) };
export const NOT_MODIFIED: Readonly<Record<ValueFormat, KeyAnswerKind>> = {
  text: kindOf({ status: 304, format: 'text', hasBody: false }),
  json: kindOf({ status: 304, format: 'json', hasBody: false }),
};
/** By what was reached: there are no more of them than replicas. */
const WRITTEN: Readonly<Record<ValueFormat, Map<ReachedAck, KeyAnswerKind>>> = { text: new Map(), json: new Map() };

/** What nearly all requests get. Heads of one kind differ in three numbers at most: two LSNs and a length. */
export class KeyAnswer implements DataAnswer {
  readonly kind: KeyAnswerKind;
  readonly position: Position;
  /** Of the key's last write; undefined where that has none yet. */
  readonly keyPosition: Position | undefined;
  readonly body: ByteRange;
  readonly memory: HeldMemory | undefined;
  /** The key's deadline; null = never, or nothing is said of it. */
  readonly expiresAtMs: number | null;

  constructor(kind: KeyAnswerKind, position: Position, keyPosition: Position | undefined, body: ByteRange, memory?: HeldMemory, expiresAtMs: number | null = null) {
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

  withBody(body: ByteRange): KeyAnswer {
    return new KeyAnswer(this.kind, this.position, this.keyPosition, body, this.memory, this.expiresAtMs);
  }

  get headers(): Readonly<Record<string, string>> {
    const { format, hasBody, ack, contentType } = this.kind;
    return {
      ...DATA_HEADERS,
      [POSITION_HEADER]: formatPosition(this.position),
      ...(this.keyPosition !== undefined && { [ETAG_HEADER]: formatETag(this.keyPosition, format) }),
      ...(this.expiresAtMs !== null && { [EXPIRES_HEADER]: formatDeadline(this.expiresAtMs) }),
      ...(ack !== undefined && { [ACK_HEADER]: String(ack) }),
      ...(hasBody && { 'Content-Type': contentType, 'Content-Length': String(this.body.end - this.body.start) }),
    };
  }
}

/**
 * The answer to a write names its own position, though later ones may be visible: a failover could lose those and keep this write,
 * and whoever hands the position back would hear that it is lost. A write that is not synced has none yet.
 */
export function positionAfterWrite({ position }: { readonly position: Position | null }, visible: Position): Position {
  return position ?? visible;
}

/**
 * The same for a write that is stored, though the answer is an error: whoever hands an earlier position to a replica would take
 * its answer for a confirmation of this write.
 */
export function positionAfterProblem(error: unknown, visible: Position): Position {
  const isStored = isShiplogError(error, 'ack-timeout') || isShiplogError(error, 'not-shown-yet');
  return (isStored ? parsePosition(String(error.extra['position'])) : undefined) ?? visible;
}

/** @param result of a put or a delete; only a put leaves a key that has an ETag. */
export function writtenAnswer(result: { readonly position: Position | null; readonly ack: ReachedAck }, isPut: boolean, visible: Position): DataAnswer {
  return new KeyAnswer(writtenKind(result.ack, 'text'), positionAfterWrite(result, visible), isPut ? (result.position ?? undefined) : undefined, OK);
}

/** @param count what an increment has made of the value; as JSON it is a string, as in an answer to `/get`: many programs would round a number. */
export function countedAnswer(result: { readonly position: Position | null; readonly ack: ReachedAck }, count: string, format: ValueFormat, visible: Position): DataAnswer {
  return new KeyAnswer(writtenKind(result.ack, format), positionAfterWrite(result, visible), result.position ?? undefined, rangeOf(format === 'json' ? `"${count}"` : count));
}

function writtenKind(ack: ReachedAck, format: ValueFormat): KeyAnswerKind {
  const known = WRITTEN[format].get(ack);
  if (known !== undefined) return known;
  const kind = kindOf({ ack, format });
  WRITTEN[format].set(ack, kind);
  return kind;
}

/** Whether the body of a write's answer says no more than that it is written. */
export function isOk(body: Uint8Array): boolean {
  return OK.bytes.equals(body);
}

/** Of an answer that says nothing but that a put is on this node's disk; else undefined. */
export function positionOfPut(answer: DataAnswer): Position | undefined {
  return answer instanceof KeyAnswer && answer.body === OK && answer.kind.ack === 'local' && answer.position === answer.keyPosition ? answer.position : undefined;
}

/** The first answer to a request that has come again. */
export function replayedAnswer({ status, headers, body }: DataAnswer): DataAnswer {
  return { status, headers: { ...headers, [REPLAYED_HEADER]: 'true' }, body };
}

/** With what is to be said of it: others may have more, or may not hear of it. */
export function doubtfulAnswer({ status, headers, body, memory }: DataAnswer, doubt: StepDoubt): DataAnswer {
  return { status, headers: { ...headers, [STEP_HEADER]: doubt }, body, memory };
}

/** What a request for many keys gets. Where that may be long, `reserve` counts it. */
export function documentAnswer(format: ValueFormat, headers: Readonly<Record<string, string>>, text: string, reserve?: (body: ByteRange) => HeldMemory | undefined): DataAnswer {
  const body = rangeOf(text);
  return { status: 200, headers: { ...DATA_HEADERS, ...headers, 'Content-Type': CONTENT_TYPES[format], 'Content-Length': String(body.end) }, body, memory: reserve?.(body) };
}

/** @param before headers that were known by the time at which it failed. */
export function problemAnswer(error: unknown, visible: Position, before: Readonly<Record<string, string>> = {}): DataAnswer {
  const { status, headers, body } = problemOf(error);
  const bytes = rangeOf(body);
  return { status, headers: { ...DATA_HEADERS, ...before, ...headers, 'Content-Length': String(bytes.end), [POSITION_HEADER]: formatPosition(positionAfterProblem(error, visible)) }, body: bytes };
}

/** The condition of a request does not hold. */
export function preconditionFailed(current: Position | null, format: ValueFormat, visible: Position): DataAnswer {
  const error = expectedError('precondition-failed', current === null ? 'the key does not exist' : `the last write of the key has the position ${formatPosition(current)}`);
  return problemAnswer(error, visible, { [POSITION_HEADER]: '', ...(current !== null && { [ETAG_HEADER]: formatETag(current, format) }) });
}

export function noSuchKey(key: string): ShiplogError {
  return expectedError('not-found', `there is no key ${JSON.stringify(key.length > 100 ? `${key.slice(0, 100)}…` : key)}`);
}

const MARK = 'MARK';
const NO_KEY = problemOf(noSuchKey(MARK));
const MISSING = kindOf({ status: NO_KEY.status, contentType: NO_KEY.headers['Content-Type']! });
const [BEFORE_KEY, BEHIND_KEY] = NO_KEY.body.split(MARK).map((text) => Buffer.from(text)) as [Buffer, Buffer];

/** What `noSuchKey` would be answered with. Programs ask all day for keys that may not exist, so the text is made once. */
export function missingAnswer(key: ByteRange, visible: Position): DataAnswer {
  const { bytes, start, end } = key;
  if (end - start > 100 || needsEscape(key)) return problemAnswer(noSuchKey(textOf(key)), visible);
  return new KeyAnswer(MISSING, visible, undefined, rangeOf(Buffer.concat([BEFORE_KEY, bytes.subarray(start, end), BEHIND_KEY])));
}

export const NO_BODY = rangeOf('');
const OK = rangeOf('OK');

function kindOf(kind: Partial<KeyAnswerKind>): KeyAnswerKind {
  return { status: 200, format: 'text', hasBody: true, ack: undefined, contentType: CONTENT_TYPES[kind.format ?? 'text'], ...kind };
}
