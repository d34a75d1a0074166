/** Counters: a value that is a whole number, written in decimal, can be added to. The log gets the result as a put. */
import type { ErrorCode } from './errors.ts';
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

/** @param present what the key holds; undefined where there is no such key: it counts from 0. */
export function incremented({ key, by, max, ttlMs }: Increment, present: RowContent | undefined, nowMs: number): PutOperation | CountRefusal {
  const before = present === undefined ? 0n : parseCount(present.value);
  if (before === undefined) return { code: 'not-a-number', message: `the value of ${shownKey(key)} is ${shownValue(present!.value)}, expected ${COUNT_EXPECTED}` };
  const after = before + by;
  if (max !== undefined && by > 0n && after > max) {
    const deadlineMs = present?.expiresAtMs ?? undefined;
    return { code: 'limit-reached', message: `${shownKey(key)} is ${before}, and ${by} more would be above ${max}`, ...(deadlineMs !== undefined && { retryAfterS: Math.max(1, Math.ceil((deadlineMs - nowMs) / 1_000)) }) };
  }
  if (!isInRange(after)) return { code: 'out-of-range', message: `${shownKey(key)} is ${before}, and with ${by} it would not be ${COUNT_EXPECTED}` };
  const expiresAtMs = present === undefined ? ttlMs && nowMs + ttlMs : (present.expiresAtMs ?? undefined);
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
