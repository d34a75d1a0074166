/** Counters: a value that is a decimal integer can be incremented. The log records the result as a put. */
import { type ErrorCode, isShiplogError, unexpectedText } from '../base/errors.ts';
import { parseTtl } from './expiry.ts';
import type { PutOperation } from './operation.ts';
import type { RowContent } from './row.ts';
import { type Value, isBinary } from './value.ts';

export interface Increment {
  readonly kind: 'increment';
  readonly key: string;
  /** The amount to add. It may be negative. */
  readonly by: bigint;
  /** An increment is refused if it would take the counter above this value. A decrement ignores the limit. */
  readonly max?: bigint | undefined;
  /** Applies only if this increment creates the key. An existing key keeps its expiry. */
  readonly ttlMs?: number | undefined;
  /**
   * The length of a rate limit's window. It works like `ttlMs`, except that an existing counter without an
   * expiry restarts from 0 with a new window.
   */
  readonly windowMs?: number | undefined;
}

export interface CountRefusal {
  readonly code: Extract<ErrorCode, 'not-a-number' | 'out-of-range' | 'limit-reached'>;
  readonly message: string;
  readonly retryAfterS?: number;
}

const COUNT_MAX = 2n ** 63n - 1n;
export const COUNT_EXPECTED = 'a whole number from -9223372036854775807 to 9223372036854775807';
export const LONGEST_COUNT = String(-COUNT_MAX);

/** Returns undefined unless the text is a canonical decimal integer within the range of counters. */
export function parseCount(text: string): bigint | undefined {
  if (text.length > LONGEST_COUNT.length || !NUMBER.test(text)) return undefined;
  const count = BigInt(text);
  return isInRange(count) ? count : undefined;
}

export const WINDOW_EXPECTED = 'a duration from 1ms to 36500d, like 30s, 5min or 7d';

/**
 * Parses a rate limit's window into milliseconds.
 * @param name names the parameter in error messages.
 * @throws ShiplogError `bad-request`.
 */
export function parseWindow(name: string, text: string): number {
  try {
    const expiry = parseTtl(name, text);
    if (typeof expiry === 'object') return expiry.ttlMs;
  } catch (error) {
    // The message of `parseTtl` suggests `keep` and `never`, which are not valid here.
    if (!isShiplogError(error, 'bad-request')) throw error;
  }
  throw unexpectedText(name, text, WINDOW_EXPECTED);
}

/**
 * Turns an increment into a put of the new count, or returns why the increment is refused.
 * @param present the key's current row. A missing key counts from 0.
 */
export function incremented(
  { key, by, max, ttlMs, windowMs }: Increment,
  present: RowContent | undefined,
  nowMs: number,
): PutOperation | CountRefusal {
  const stored = present === undefined ? 0n : countIn(present.value);
  if (stored === undefined) {
    const message = `the value of ${shownKey(key)} is ${shownValue(present!.value)}, expected ${COUNT_EXPECTED}`;
    return { code: 'not-a-number', message };
  }
  const deadlineMs = present?.expiresAtMs ?? undefined;
  // A rate limit restarts a counter that never expires, which would otherwise stay at `max` forever.
  const startsAnew = present === undefined || (windowMs !== undefined && deadlineMs === undefined);
  const before = startsAnew ? 0n : stored;
  const after = before + by;
  if (max !== undefined && by > 0n && after > max) {
    return {
      code: 'limit-reached',
      message: `${shownKey(key)} is ${before}, and ${by} more would be above ${max}`,
      ...(deadlineMs !== undefined && { retryAfterS: Math.max(1, Math.ceil((deadlineMs - nowMs) / 1_000)) }),
    };
  }
  if (!isInRange(after)) {
    return {
      code: 'out-of-range',
      message: `${shownKey(key)} is ${before}, and with ${by} it would not be ${COUNT_EXPECTED}`,
    };
  }
  const lifetimeMs = windowMs ?? ttlMs;
  const expiresAtMs = startsAnew && lifetimeMs !== undefined ? nowMs + lifetimeMs : deadlineMs;
  const value = String(after);
  return expiresAtMs === undefined ? { kind: 'put', key, value } : { kind: 'put', key, value, expiresAtMs };
}

const NUMBER = /^(?:0|-?[1-9]\d*)$/;

function countIn(value: Value): bigint | undefined {
  return isBinary(value) ? undefined : parseCount(value);
}

function isInRange(count: bigint): boolean {
  return count <= COUNT_MAX && count >= -COUNT_MAX;
}

function shownKey(key: string): string {
  return JSON.stringify(key.length > 100 ? `${key.slice(0, 100)}…` : key);
}

function shownValue(value: Value): string {
  if (isBinary(value)) return 'binary';
  return JSON.stringify(value.length > 40 ? `${value.slice(0, 40)}…` : value);
}
