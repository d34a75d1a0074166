/**
 * The operations that clients can request. Puts and deletes go into the log as they are. The others are
 * *derived*: the primary computes their result, and logs it as a put.
 */
import { ShiplogError } from '../base/errors.ts';
import { type Expiry, parseDeadline, parseTtl } from './expiry.ts';
import type { IdempotentRequest } from './idempotency-record.ts';
import { type CountRefusal, type Increment, LONGEST_COUNT, incremented } from './increment.ts';
import { type JsonObject, kindOf } from './json-document.ts';
import type { DataOperation, DeleteOperation, PutOperation } from './operation.ts';
import type { RowContent } from './row.ts';
import type { Value } from './value.ts';

/** A put whose deadline is unknown until it executes, because it has a TTL or keeps the key's deadline. */
export interface TimedPut {
  readonly kind: 'timed-put';
  readonly key: string;
  readonly value: Value;
  readonly expiry: Expiry;
}

/** Changes a key's deadline, and keeps its value. */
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
 * An idempotency key can be turned into an id in several ways (see http/request/request-ids.ts). A node looks
 * up all of them to recognize a retry.
 */
export interface AliasedRequest extends IdempotentRequest {
  /** The ids other than `requestId` under which an earlier attempt of this request may be stored. */
  readonly aliasIds?: readonly string[] | undefined;
}

export function isDerived(operation: RequestedOperation): operation is DerivedOperation {
  return operation.kind !== 'put' && operation.kind !== 'delete';
}

/**
 * Converts an operation into a plain put for the log.
 * @param present returns the key's current row.
 * @returns the put, or the reason why an increment is refused. It is undefined for a check, and for a touch
 *   that does not find its key.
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
 * Returns a stand-in that takes about as many bytes in the log as `wanted` will. It is too small for a touch,
 * which counts with the key's whole value, because that value is not known yet.
 */
export function sizePlaceholderOf(wanted: RequestedOperation): DataOperation {
  if (!isDerived(wanted)) return wanted;
  const value = wanted.kind === 'increment' ? LONGEST_COUNT : wanted.kind === 'timed-put' ? wanted.value : '';
  return { kind: 'put', key: wanted.key, value, expiresAtMs: 0 };
}
