/**
 * Counters: a value that is a whole number, written in decimal, can be added to. The log gets the result as a
 * put.
 */
import { type ErrorCode, isShiplogError, unexpectedText } from '../base/errors.ts';
import { parseTtl } from './expiry.ts';
import type { PutOperation } from './operation.ts';
import type { RowContent } from './row.ts';

export interface Increment {
  readonly kind: 'increment';
  readonly key: string;
  /** May be negative. */
  readonly by: bigint;
  /** An increment beyond it is refused; a decrement never is. */
  readonly max?: bigint | undefined;
  /** How long the key lives, where this makes it: later increments leave its deadline. */
  readonly ttlMs?: number | undefined;
  /** As `ttlMs`, but a counter that has no deadline also starts again from 0, and gets one. */
  readonly windowMs?: number | undefined;
}

/** Why a counter stays as it is. */
export interface CountRefusal {
  readonly code: Extract<ErrorCode, 'not-a-number' | 'out-of-range' | 'limit-reached'>;
  readonly message: string;
  readonly retryAfterS?: number;
}

const COUNT_MAX = 2n ** 63n - 1n;
export const COUNT_EXPECTED = 'a whole number from -9223372036854775807 to 9223372036854775807';
/** The longest that there is. */
export const LONGEST_COUNT = String(-COUNT_MAX);

/** @returns undefined where the text is no number as this program writes them, or out of range. */
export function parseCount(text: string): bigint | undefined {
  if (text.length > LONGEST_COUNT.length || !NUMBER.test(text)) return undefined;
  const count = BigInt(text);
  return isInRange(count) ? count : undefined;
}

export const WINDOW_EXPECTED = 'a duration from 1ms to 36500d, like 30s, 5min or 7d';

/**
 * Reads the length of a window, in ms.
 * @param name for the message.
 * @throws ShiplogError `bad-request`.
 */
export function parseWindow(name: string, text: string): number {
  try {
    const expiry = parseTtl(name, text);
    if (typeof expiry === 'object') return expiry.ttlMs;
  } catch (error) {
    // The message of `parseTtl` recommends `keep` and `never`, which are no windows.
    if (!isShiplogError(error, 'bad-request')) throw error;
  }
  throw unexpectedText(name, text, WINDOW_EXPECTED);
}

/** @param present what the key holds; undefined where there is no such key: it counts from 0. */
export function incremented(
  { key, by, max, ttlMs, windowMs }: Increment,
  present: RowContent | undefined,
  nowMs: number,
): PutOperation | CountRefusal {
  const stored = present === undefined ? 0n : parseCount(present.value);
  if (stored === undefined) {
    const message = `the value of ${shownKey(key)} is ${shownValue(present!.value)}, expected ${COUNT_EXPECTED}`;
    return { code: 'not-a-number', message };
  }
  const deadlineMs = present?.expiresAtMs ?? undefined;
  // A count without a deadline belongs to no window. If it were kept, it could stay at `max` for ever.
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

function isInRange(count: bigint): boolean {
  return count <= COUNT_MAX && count >= -COUNT_MAX;
}

function shownKey(key: string): string {
  return JSON.stringify(key.length > 100 ? `${key.slice(0, 100)}…` : key);
}

function shownValue(value: string): string {
  return JSON.stringify(value.length > 40 ? `${value.slice(0, 40)}…` : value);
}
