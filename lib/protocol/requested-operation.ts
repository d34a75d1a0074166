/**
 * The operations that clients can request. Puts and deletes go into the log as they are. The others, such as
 * an increment, are called derived: the primary computes their result and logs it as a put.
 */
import { ShiplogError } from '../base/errors.ts';
import { type Expiry, parseDeadline, parseTtl } from './expiry.ts';
import type { IdempotentRequest } from './idempotency-record.ts';
import { type CountRefusal, type Increment, LONGEST_COUNT, incremented } from './increment.ts';
import { type JsonObject, kindOf } from './json-document.ts';
import type { DataOperation, DeleteOperation, PutOperation } from './operation.ts';
import type { RowContent } from './row.ts';
import { type Value, isBinary } from './value.ts';
import { isPageKey } from './pages.ts';

/**
 * A put whose expiry time is unknown until the put executes. There are two cases:
 * - The put has a TTL, which starts at execution.
 * - The put keeps the expiry time that the key has at that moment.
 */
export interface TimedPut {
  readonly kind: 'timed-put';
  readonly key: string;
  readonly value: Value;
  readonly expiry: Expiry;
}

/** An operation that changes a key's expiry time and keeps the key's value. */
export interface Touch {
  readonly kind: 'touch';
  readonly key: string;
  /** The new expiry. Undefined makes the key permanent. */
  readonly expiry: Expiry | undefined;
}

/** An operation of a batch that writes nothing. It is there for its condition. */
export interface KeyCheck {
  readonly kind: 'check';
  readonly key: string;
}

/** A delete that is logged even if the key is missing. It stands for a key that a transaction created and deleted. */
export interface ForcedDelete extends DeleteOperation {
  readonly isForced: true;
}

export type DerivedOperation = Increment | TimedPut | Touch | KeyCheck;
export type RequestedOperation = DataOperation | ForcedDelete | DerivedOperation;

/**
 * A request with an idempotency key. The key can be turned into an id in several ways (see
 * http/request/request-ids.ts), so a node looks up every one of those ids to recognize a retry.
 */
export interface AliasedRequest extends IdempotentRequest {
  /** The ids other than `requestId` under which an earlier attempt of this request may be stored. */
  readonly aliasIds?: readonly string[] | undefined;
}

export function isDerived(operation: RequestedOperation): operation is DerivedOperation {
  return operation.kind !== 'put' && operation.kind !== 'delete';
}

/** Returns whether this operation can give its key a new expiry time. */
export function setsDeadline(operation: RequestedOperation): boolean {
  if (operation.kind === 'put') return operation.expiresAtMs !== undefined;
  if (operation.kind === 'increment') return (operation.ttlMs ?? operation.windowMs) !== undefined;
  return (
    (operation.kind === 'timed-put' || operation.kind === 'touch') &&
    operation.expiry !== undefined &&
    operation.expiry !== 'keep'
  );
}

/** Returns whether this operation brings a value that is not UTF-8. */
export function setsBinaryValue(operation: RequestedOperation): boolean {
  return (operation.kind === 'put' || operation.kind === 'timed-put') && isBinary(operation.value);
}

/**
 * Converts an operation into a plain put for the log. The result depends on the key's current row or on the
 * time.
 * @param present returns the key's current row.
 * @returns the put, except in two cases:
 * - If an increment is refused, the result is the reason.
 * - If a `Touch` (a change of expiry) does not find its key, the result is undefined. So is that of a check.
 */
export function derive(
  wanted: DerivedOperation,
  present: () => RowContent | undefined,
  nowMs: number,
): PutOperation | CountRefusal | undefined {
  switch (wanted.kind) {
    case 'increment':
      return incremented(wanted, present(), nowMs);
    case 'timed-put':
      return putOf(wanted, wanted.expiry, wanted.expiry === 'keep' ? present() : undefined, nowMs);
    case 'check':
      return undefined;
    case 'touch': {
      const row = present();
      return row && putOf(row, wanted.expiry, row, nowMs);
    }
  }
}

function putOf(
  { key, value }: RowContent,
  expiry: Expiry | undefined,
  present: RowContent | undefined,
  nowMs: number,
): PutOperation {
  const expiresAtMs = expiry === 'keep' ? present?.expiresAtMs : expiry && nowMs + expiry.ttlMs;
  return typeof expiresAtMs === 'number'
    ? { kind: 'put', key, value, expiresAtMs }
    : { kind: 'put', key, value };
}

/** The JSON fields that set a key's expiry. */
export const EXPIRY_FIELDS = ['ttl', 'expires'] as const;

/**
 * Builds a put. Its expiry comes from the `ttl` or `expires` field of a JSON object.
 * @param where goes in front of field names in error messages. It is empty or ends with a dot.
 * @throws ShiplogError `bad-request`.
 */
export function putIn(
  { ttl, expires }: JsonObject,
  { key, value }: Pick<PutOperation, 'key' | 'value'>,
  where = '',
): PutOperation | TimedPut {
  if (ttl !== undefined && expires !== undefined) {
    throw new ShiplogError(
      'bad-request',
      `${where}ttl and ${where}expires are both there, expected one of them`,
    );
  }
  if (expires !== undefined) {
    return { kind: 'put', key, value, expiresAtMs: parseDeadline(`${where}expires`, expires) };
  }
  if (ttl !== undefined && typeof ttl !== 'string') {
    throw new ShiplogError(
      'bad-request',
      `${where}ttl is ` +
        (typeof ttl === 'number'
          ? `${ttl}, expected a text with a unit, like "${ttl}s"`
          : `${kindOf(ttl)}, expected a text like "30m"`),
    );
  }
  const expiry = ttl === undefined ? undefined : parseTtl(`${where}ttl`, ttl);
  return expiry === undefined ? { kind: 'put', key, value } : { kind: 'timed-put', key, value, expiry };
}

/**
 * Returns a stand-in operation that takes about as many bytes in the log as `wanted` will.
 *
 * For a `Touch` (a change of expiry), the stand-in underestimates the size. A `Touch` counts with the
 * key's whole value, and that value is not known yet.
 */
export function sizePlaceholderOf(wanted: RequestedOperation): DataOperation {
  if (!isDerived(wanted)) return wanted;
  const value = wanted.kind === 'increment' ? LONGEST_COUNT : wanted.kind === 'timed-put' ? wanted.value : '';
  return { kind: 'put', key: wanted.key, value, expiresAtMs: 0 };
}

export function putsPage({ kind, key }: RequestedOperation): boolean {
  return (kind === 'put' || kind === 'timed-put' || kind === 'increment') && isPageKey(key);
}
