/** `POST /batch` writes many keys atomically. */
import { ShiplogError, expectedError, unreachable } from '../../base/errors.ts';
import { LIMITS } from '../../base/limits.ts';
import { parseTtl } from '../../protocol/expiry.ts';
import { type ByteRange, type EncodedPuts, OperationCursor } from '../../protocol/operation-codec.ts';
import { type Position, formatPosition, parsePosition } from '../../protocol/position.ts';
import { EXPIRY_FIELDS, putIn, type RequestedOperation } from '../../protocol/requested-operation.ts';
import type { Batch, BatchHooks, BatchResult, BatchWrite, WriteCondition } from '../../services/write-api.ts';
import {
  type DataAnswer,
  UsualAnswer,
  positionAfterWrite,
  problemAnswer,
  withReplay,
  writtenKind,
} from '../answer/data-answer.ts';
import { keysInBody } from '../access/prefix-rules.ts';
import { ByteWriter } from '../answer/byte-writer.ts';
import {
  type DocumentShape,
  type JsonObject,
  VALUE_FIELDS,
  checkFields,
  checkKey,
  kindOf,
  valueIn,
} from '../../protocol/json-document.ts';
import { UNCONDITIONAL } from '../request/conditions.ts';
import { COUNTING_PARAMETERS, countIn, lifetimeIn } from '../request/counting.ts';
import { MIN_HEADER, WRITE_PARAMETERS } from '../request/parameters.ts';
import { plainSetsIn } from '../request/plain-sets.ts';
import { checkIdempotencyKey } from '../request/idempotency-key.ts';
import type { DataCall, DataRequest } from './data-request.ts';
import { boundsOf, checkEach, documentIn, listOf, shapeOf } from './many-keys.ts';
import { type ParseWrite, type ParsedWrite, WriteCall } from './write-call.ts';

const BATCH_BOUNDS = boundsOf(LIMITS.batchBodyBytesMax);

export function batchCall(parseBody: ParseWrite = parse): DataCall {
  return {
    methods: ['POST'],
    path: '/batch',
    scope: 'client-write',
    prefixRule: keysInBody,
    query: WRITE_PARAMETERS,
    input: {
      headers: [MIN_HEADER, 'Idempotency-Key', 'Shiplog-Fill', 'Shiplog-Turn'],
      fields: [...COUNTING_PARAMETERS, ...CONDITION_FIELDS, 'force'],
      body: 'parsed',
    },
    bodies: 'of writes',
    admit: admitBatch,
    answer: (request, calls) => new WriteCall(request, calls).begin(parseBody, BATCH_BOUNDS),
  };
}

/**
 * Validates everything but the body, by reading the getters of `head`.
 * @throws ShiplogError
 */
export function admitBatch({ head }: DataRequest): void {
  void [head.parameters, checkIdempotencyKey(head), head.bodyKind, head.keyReservation];
}

function parse(call: WriteCall, body: ByteRange | undefined): ParsedWrite {
  const writes = plainSetsIn(body!) ?? writesIn(documentIn(body!, BATCH_SHAPE));
  admitKeys(call, writes);
  return (service) => service.execute(batchOf(call, body!, writes));
}

/** @throws ShiplogError `prefix-required` unless the token covers all keys. */
export function admitKeys(call: WriteCall, writes: Batch['writes']): void {
  forEachKey(writes, (key) => {
    call.request.grant.checkKey(key);
    call.noteKey(key);
  });
}

export function batchOf(
  call: WriteCall,
  body: ByteRange,
  writes: Batch['writes'],
  hooks?: BatchHooks,
): Batch {
  const { head, grant, requester } = call.request;
  return {
    kind: 'batch',
    writes,
    durability: head.parameters.durability,
    quotaName: grant.quotaName,
    keyReservation: head.keyReservation,
    hooks,
    caller: requester,
    request: call.idempotentRequestOf([body]),
    onResult: (result) => call.respond(withReplay(answerTo(result, writes, call.visiblePosition()), result)),
    onFailed: (error) => call.onFailed(error),
  };
}

function forEachKey(
  writes: readonly BatchWrite[] | EncodedPuts,
  visit: (key: string | ByteRange) => void,
): void {
  if ('payload' in writes) {
    const put = new OperationCursor(writes.payload);
    while (put.next()) visit({ bytes: writes.payload, start: put.keyStart, end: put.valueStart });
  } else {
    for (const { operation } of writes) visit(operation.key);
  }
}

function answerTo(
  result: BatchResult,
  writes: readonly BatchWrite[] | EncodedPuts,
  visible: Position,
): DataAnswer {
  switch (result.outcome) {
    case 'written':
      return new UsualAnswer(
        writtenKind(result.ack, 'json'),
        positionAfterWrite(result, visible),
        undefined,
        documentOf(result),
      );
    case 'precondition-failed':
      return problemAnswer(
        conditionFailed(result, writes as readonly BatchWrite[]),
        result.decidedAt ?? visible,
      );
    default:
      return unreachable(result);
  }
}

const WRITTEN = Buffer.from('{"outcome":"written","position":');
/** Bounds the JSON of one result without its position and count, and also the JSON around the list. */
const FIXED_BYTES_MAX = 52;

/** Building the JSON by hand is safe, because positions and numbers need no escaping. */
function documentOf({
  position,
  ack,
  results,
}: Extract<BatchResult, { readonly outcome: 'written' }>): ByteRange {
  // No operation has a higher position than the batch, so none has a longer text.
  const bytesEach = FIXED_BYTES_MAX + (position === null ? 0 : formatPosition(position).length);
  const json = new ByteWriter(
    Buffer.allocUnsafe(
      results.reduce(
        (bytes, result) => bytes + bytesEach + ('count' in result ? result.count.length : 0),
        bytesEach,
      ),
    ),
  );
  json.addAscii('{"position":');
  addPosition(json, position);
  json.addAscii(`,"ack":${typeof ack === 'number' ? ack : `"${ack}"`},"results":[`);
  for (const result of results) {
    if (result.outcome === 'written') {
      json.add(WRITTEN);
      addPosition(json, result.position);
    }
    json.addAscii(
      result.outcome === 'absent'
        ? '{"outcome":"absent"},'
        : result.count === undefined
          ? '},'
          : `,"value":"${result.count}"},`,
    );
  }
  // The closing bracket overwrites the last comma.
  json.end -= 1;
  json.addAscii(']}\n');
  return json;
}

function addPosition(json: ByteWriter, position: Position | null): void {
  if (position === null) return json.addAscii('null');
  json.addAscii('"');
  json.addPosition(position);
  json.addAscii('"');
}

function conditionFailed(
  { index, current, keyReservation }: Extract<BatchResult, { readonly outcome: 'precondition-failed' }>,
  writes: readonly BatchWrite[],
): ShiplogError {
  const { operation, condition } = writes[index]!;
  const { key } = operation;
  const state =
    current === null
      ? `the key does not exist${condition.ifAbsentSince ? ', but may have been written since that position' : ''}`
      : `the last write of the key has the position ${formatPosition(current)}`;
  return expectedError(
    'precondition-failed',
    `nothing is written: the condition of operation ${index} (the first is 0) does not hold, ${state}`,
    {
      extra: {
        operation: index,
        key,
        position: current === null ? null : formatPosition(current),
        ...(keyReservation && { turn: keyReservation }),
      },
    },
  );
}

export const BATCH_SHAPE: DocumentShape = shapeOf(3, LIMITS.batchOperationsMax);
const EXAMPLE = '{"operations":[{"set":"key","value":"text"},{"del":"key"}]}';

/**
 * Parses the body of a batch.
 * @throws ShiplogError that says which operation is invalid, and why.
 */
export function writesIn(document: JsonObject, mayBeEmpty = false): readonly BatchWrite[] {
  const list = listOf(document, 'operations', LIMITS.batchOperationsMax, EXAMPLE, mayBeEmpty);
  return checkEach(list, 'operations', writeOf);
}

const CONDITION_FIELDS = ['ifMatch', 'ifAbsent', 'ifAbsentSince'];
/** The name of a kind is also the field that holds the key, as in `{"del":"key"}`. */
const KINDS = {
  set: {
    fields: ['set', ...VALUE_FIELDS, ...EXPIRY_FIELDS, ...CONDITION_FIELDS],
    read: (key, fields, where) => putIn(fields, { key, value: valueIn(fields, `${where}.`) }, `${where}.`),
  },
  del: { fields: ['del', 'force', ...CONDITION_FIELDS], read: deleteOf },
  incr: {
    fields: ['incr', ...COUNTING_PARAMETERS, ...CONDITION_FIELDS],
    read: incrementOf,
  },
  touch: { fields: ['touch', 'ttl', ...CONDITION_FIELDS], read: touchOf },
  check: { fields: ['check', ...CONDITION_FIELDS], read: checkOf },
} as const satisfies Readonly<
  Record<
    string,
    {
      readonly fields: readonly string[];
      readonly read: (key: string, fields: JsonObject, where: string) => RequestedOperation;
    }
  >
>;
const KIND_NAMES = Object.keys(KINDS) as (keyof typeof KINDS)[];
const OPERATIONS_EXPECTED =
  '{"set":"key","value":"text"}, {"del":"key"}, {"incr":"key","by":1} or {"touch":"key","ttl":"30m"}';

function writeOf(each: unknown, where: string): BatchWrite {
  if (typeof each !== 'object' || each === null || Array.isArray(each)) {
    throw new ShiplogError('bad-request', `${where} is ${kindOf(each)}, expected ${OPERATIONS_EXPECTED}`);
  }
  const fields = each as JsonObject;
  const [name, other] = KIND_NAMES.filter((known) => fields[known] !== undefined);
  if (name === undefined || other !== undefined) {
    throw new ShiplogError(
      'bad-request',
      `${where} has ` +
        `${name === undefined ? 'none of set, del, incr, touch and check' : `both ${name} and ${other}`}, ` +
        `expected ${OPERATIONS_EXPECTED}`,
    );
  }
  const kind = KINDS[name];
  checkFields(fields, kind.fields, where);
  return {
    operation: kind.read(checkKey(fields[name], where && `${where}.${name}`), fields, where),
    condition: conditionOf(fields, where),
  };
}

function deleteOf(key: string, { force }: JsonObject, where: string): RequestedOperation {
  return isSet(force, `${where}.force`) ? { kind: 'delete', key, isForced: true } : { kind: 'delete', key };
}

function incrementOf(key: string, { by, max, ttl, window }: JsonObject, where: string): RequestedOperation {
  const lifetime = { ttl: textIn(ttl, `${where}.ttl`), window: textIn(window, `${where}.window`) };
  return {
    kind: 'increment',
    key,
    by: by === undefined ? 1n : countOf(by, `${where}.by`),
    ...(max !== undefined && { max: countOf(max, `${where}.max`) }),
    ...lifetimeIn(lifetime, `${where}.`),
  };
}

function touchOf(key: string, { ttl }: JsonObject, where: string): RequestedOperation {
  const text = textIn(ttl, `${where}.ttl`);
  if (text === undefined) {
    throw new ShiplogError('bad-request', `${where} has no ttl, expected a text like "30m" or "never"`);
  }
  return { kind: 'touch', key, expiry: parseTtl(`${where}.ttl`, text) };
}

function checkOf(key: string, fields: JsonObject, where: string): RequestedOperation {
  if (CONDITION_FIELDS.every((name) => fields[name] === undefined)) {
    throw new ShiplogError('bad-request', `${where} checks nothing, expected ifMatch or ifAbsent`);
  }
  return { kind: 'check', key };
}

function textIn(value: unknown, where: string): string | undefined {
  if (value === undefined) return undefined;
  if (typeof value !== 'string') {
    throw new ShiplogError('bad-request', `${where} is ${kindOf(value)}, expected a text like "30m"`);
  }
  return value;
}

/** Parses an integer. A number beyond 2^53 must come as a string, because JSON parsers would round it. */
function countOf(value: unknown, where: string): bigint {
  if (typeof value === 'number' && !Number.isSafeInteger(value)) {
    throw new ShiplogError(
      'bad-request',
      `${where} is ${value}, expected a whole number; beyond 9007199254740991 in quotes`,
    );
  }
  if (typeof value !== 'number' && typeof value !== 'string') {
    throw new ShiplogError('bad-request', `${where} is ${kindOf(value)}, expected a whole number`);
  }
  return countIn(where, String(value));
}

/** Parses a field that is either true or left out. */
function isSet(value: unknown, where: string): boolean {
  if (value === undefined || value === true) return value === true;
  throw new ShiplogError(
    'bad-request',
    `${where} is ${JSON.stringify(value).slice(0, 100)}, expected true or no such field`,
  );
}

function conditionOf({ ifMatch, ifAbsent, ifAbsentSince }: JsonObject, where: string): WriteCondition {
  if (ifMatch === undefined && ifAbsent === undefined && ifAbsentSince === undefined) return UNCONDITIONAL;
  const mustBeAbsent = isSet(ifAbsent, `${where}.ifAbsent`);
  if (ifAbsentSince !== undefined) {
    const since = typeof ifAbsentSince === 'string' ? parsePosition(ifAbsentSince) : undefined;
    if (since !== undefined && ifMatch === undefined) return { ifAbsentSince: since };
    throw new ShiplogError(
      'bad-request',
      `${where}.ifAbsentSince is ${JSON.stringify(ifAbsentSince).slice(0, 100)}, ` +
        'expected a position like "1.c04d-42", and no ifMatch beside it',
    );
  }
  const position = typeof ifMatch === 'string' ? parsePosition(ifMatch) : undefined;
  if (ifMatch !== undefined && ifMatch !== '*' && position === undefined) {
    throw new ShiplogError(
      'bad-request',
      `${where}.ifMatch is ` +
        `${typeof ifMatch === 'string' ? JSON.stringify(ifMatch.slice(0, 100)) : kindOf(ifMatch)}, ` +
        `expected the position of the key's last write, like "1.c04d-42", or "*"`,
    );
  }
  return {
    ...(ifMatch !== undefined && { ifMatch: position === undefined ? ('*' as const) : [position] }),
    ...(mustBeAbsent && { ifNoneMatch: '*' as const }),
  };
}
