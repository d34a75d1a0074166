/** Validates the body of `POST /redis`. Every transaction of a gateway comes through here, so the checks are plain code. */
import { ShiplogError } from '../../base/errors.ts';
import { LIMITS } from '../../base/limits.ts';
import { type DocumentShape, type JsonObject, parseJsonObject } from '../../protocol/json-document.ts';
import { POLL_REGISTRATIONS_MAX, type WaitQueuePoll } from '../protocol/wait-queue-document.ts';
import type { ByteRange } from '../../protocol/operation-codec.ts';
import { parsePosition } from '../../protocol/position.ts';
import { PAGE_MARK } from '../../protocol/pages.ts';
import { oldReleaseMessage } from '../../protocol/old-release.ts';
import {
  EVALUATOR_VERSION_MIN,
  LEAF_BYTES_MAX,
  REDIS_BODY_BYTES_MAX,
  type RedisRequest,
  isRoleField,
} from '../protocol/redis-document.ts';

const SHAPE: DocumentShape = { depthMax: 6, entriesMax: REDIS_BODY_BYTES_MAX / 2 };
const REGISTRATION_ID = /^[\w.-]{1,255}$/;
const NOT_BYTES = /[\u0100-\uffff]/;
/** The stored form of a long key needs room behind the prefix. */
const PREFIX_BYTES_MAX = LIMITS.keyBytesMax - 128;

/** @throws ShiplogError `bad-request`, or the errors of `parseJsonObject`. */
export function redisRequestIn({
  bytes,
  start,
  end,
}: ByteRange): RedisRequest & { readonly line?: WaitQueuePoll } {
  const body = parseJsonObject(bytes.subarray(start, end), 'the body', SHAPE);
  // A gateway would retry `outdated-member` until its timeout. This code reaches its Redis client at once.
  if (isIntegerIn(body['version'], 1, EVALUATOR_VERSION_MIN - 1)) {
    throw new ShiplogError('bad-request', oldReleaseMessage('this gateway'));
  }
  if (!isRequest(body)) throw new ShiplogError('bad-request', "the body is not a gateway's request");
  return body as unknown as RedisRequest;
}

function isRequest(body: JsonObject): boolean {
  const {
    version,
    prefix,
    databaseIndex,
    channelPrefix,
    leafBytes,
    collectionBytesMax = 1,
    role = 'sender',
    transactions,
    scripts = [],
    line,
  } = body;
  return (
    isIntegerIn(version, 1, Number.MAX_SAFE_INTEGER) &&
    isPrefix(prefix) &&
    (databaseIndex === undefined || isIntegerIn(databaseIndex, 0, Number.MAX_SAFE_INTEGER)) &&
    isPrefix(channelPrefix) &&
    isIntegerIn(leafBytes, 1, LEAF_BYTES_MAX) &&
    isIntegerIn(collectionBytesMax, 1, 4 * LIMITS.valueBytesMax) &&
    isRoleField(role) &&
    isListOf(transactions, isTransaction) &&
    isListOf(scripts, isBytes) &&
    (line === undefined || isPoll(line))
  );
}

function isPoll(value: unknown): boolean {
  const { session, number, places, withdrawals, crowds = [] } = (value ?? {}) as JsonObject;
  return (
    isBytes(session) &&
    isIntegerIn(number, 0, Number.MAX_SAFE_INTEGER) &&
    isListOf(places, isRegistration) &&
    places.length <= POLL_REGISTRATIONS_MAX &&
    isListOf(withdrawals, isBytes) &&
    isListOf(crowds, isWaiterCount)
  );
}

function isWaiterCount(value: unknown): boolean {
  const { id, count } = (value ?? {}) as JsonObject;
  return isBytes(id) && isIntegerIn(count, 1, 2 ** 32);
}

function isRegistration(value: unknown): boolean {
  const { id, request, waitedMs, isRepeated } = (value ?? {}) as JsonObject;
  return (
    typeof id === 'string' &&
    REGISTRATION_ID.test(id) &&
    isBytes(request) &&
    isIntegerIn(waitedMs, 0, Number.MAX_SAFE_INTEGER) &&
    typeof isRepeated === 'boolean'
  );
}

function isTransaction(value: unknown): boolean {
  const {
    commands,
    watched,
    seed,
    respVersion,
    audience,
    isDivisible = true,
    declaresWrites = true,
  } = (value ?? {}) as JsonObject;
  return (
    isListOf(commands, (argv) => isListOf(argv, isBytes) && argv.length > 0) &&
    isListOf(watched, isWatch) &&
    isIntegerIn(seed, 0, 2 ** 31) &&
    (respVersion === 2 || respVersion === 3) &&
    isDivisible === true &&
    declaresWrites === true &&
    (audience === undefined || isSubscriberCounts(audience))
  );
}

function isSubscriberCounts(value: unknown): boolean {
  const { channels, patterns, shardChannels = [], refusal = '' } = (value ?? {}) as JsonObject;
  const isCount = (each: unknown): boolean =>
    Array.isArray(each) && isBytes(each[0]) && isIntegerIn(each[1], 0, 2 ** 31);
  return [channels, patterns, shardChannels].every((counts) => isListOf(counts, isCount)) && isBytes(refusal);
}

function isWatch(value: unknown): boolean {
  if (!Array.isArray(value)) return false;
  const [key, version, absentSince] = value as unknown[];
  const isPosition = typeof absentSince === 'string' && parsePosition(absentSince) !== undefined;
  return isBytes(key) && (version === null || isBytes(version)) && (absentSince === undefined || isPosition);
}

/** A prefix ends with a slash, so no key can complete it to the mark of a page. */
function isPrefix(value: unknown): boolean {
  if (typeof value !== 'string' || !value.endsWith('/') || value.includes(PAGE_MARK)) return false;
  return value.isWellFormed() && Buffer.byteLength(value) <= PREFIX_BYTES_MAX;
}

function isBytes(value: unknown): boolean {
  return typeof value === 'string' && !NOT_BYTES.test(value);
}

function isIntegerIn(value: unknown, min: number, max: number): boolean {
  return typeof value === 'number' && Number.isInteger(value) && value >= min && value <= max;
}

function isListOf(value: unknown, isItem: (item: unknown) => boolean): value is readonly unknown[] {
  return Array.isArray(value) && value.every(isItem);
}
