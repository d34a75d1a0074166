/**
 * What clients ask for: operations of the log, and such whose result the primary works out when it carries
 * them out.
 */
import { ShiplogError } from '../base/errors.ts';
import { type Expiry, parseDeadline, parseTtl } from './expiry.ts';
import type { IdempotentRequest } from './idempotency-record.ts';
import { type CountRefusal, type Increment, LONGEST_COUNT, incremented } from './increment.ts';
import { type JsonObject, kindOf } from './json-document.ts';
import type { DataOperation, PutOperation } from './operation.ts';
import type { RowContent } from './row.ts';

/** A put whose deadline depends on when it happens, or on the one that its key has. */
export interface TimedPut {
  readonly kind: 'timed-put';
  readonly key: string;
  readonly value: string;
  readonly expiry: Expiry;
}

/** Gives a key another deadline, and leaves its value. */
export interface Touch {
  readonly kind: 'touch';
  readonly key: string;
  /** Undefined = never. */
  readonly expiry: Expiry | undefined;
}

export type DerivedOperation = Increment | TimedPut | Touch;
export type RequestedOperation = DataOperation | DerivedOperation;

/** A request whose idempotency key has a second spelling, under which the request may have come before. */
export interface AliasedRequest extends IdempotentRequest {
  /** The request id of the other spelling. It is looked up, and never stored. */
  readonly aliasId?: string | undefined;
}

export function isDerived(operation: RequestedOperation): operation is DerivedOperation {
  return operation.kind !== 'put' && operation.kind !== 'delete';
}

/** Whether a deadline that this sets gets into the log. */
export function setsDeadline(operation: RequestedOperation): boolean {
  if (operation.kind === 'put') return operation.expiresAtMs !== undefined;
  if (operation.kind === 'increment') return (operation.ttlMs ?? operation.windowMs) !== undefined;
  return (
    (operation.kind === 'timed-put' || operation.kind === 'touch') &&
    operation.expiry !== undefined &&
    operation.expiry !== 'keep'
  );
}

/**
 * @param present what the key holds.
 * @returns the put that the log gets; undefined where there is no key to touch.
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

/** By which fields JSON says when a key expires. */
export const EXPIRY_FIELDS = ['ttl', 'expires'] as const;

/**
 * A put of which `fields` say when its key expires.
 * @param where for messages, with a dot behind it.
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
 * An operation that takes about as much room as what is to come of this one; the value of a key that is
 * touched is not known yet.
 */
export function standInFor(wanted: RequestedOperation): DataOperation {
  if (!isDerived(wanted)) return wanted;
  const value = wanted.kind === 'increment' ? LONGEST_COUNT : wanted.kind === 'touch' ? '' : wanted.value;
  return { kind: 'put', key: wanted.key, value, expiresAtMs: 0 };
}
