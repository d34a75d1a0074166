/**
 * Checks the arguments of data calls, for programs that have no type checker. A check runs before a call is
 * combined with others, so that a wrong call fails alone. The node checks everything else.
 */
import { CodedError } from '../../base/coded-error.ts';
import type { WriteOptions } from '../call-types.ts';
import { isBytes } from './bytes.ts';

/**
 * Maps option names of other stores' clients to the option to use here. Ignoring such an option would
 * silently make a key permanent, or overwrite a key.
 */
const FOREIGN_OPTIONS: ReadonlyMap<string, string> = new Map([
  ['ex', "ttl: '60s'"],
  ['px', "ttl: '500ms'"],
  ['expiration', "ttl: '60s'"],
  ['expirationttl', "ttl: '60s'"],
  ['expirein', "ttl: '60s'"],
  ['exat', 'expires, with a time in ISO 8601'],
  ['pxat', 'expires, with a time in ISO 8601'],
  ['keepttl', "ttl: 'keep'"],
  ['nx', 'ifAbsent: true'],
  ['xx', "ifPosition, with the position from the key's entry"],
  ['condition', 'ifAbsent or ifPosition'],
  ['ifmatch', 'ifPosition'],
  ['get', 'a call of update'],
]);

/** @throws ShiplogError `bad-key`. */
export function checkKey(key: unknown): void {
  if (typeof key !== 'string') {
    throw new CodedError('bad-key', `the key is ${kindOf(key)}, expected a string`);
  }
  if (key === '') throw new CodedError('bad-key', 'the key is empty, expected at least one character');
  if (!key.isWellFormed()) {
    throw new CodedError('bad-key', 'the key holds a lone surrogate, which no UTF-8 text can hold');
  }
}

/**
 * Returns the key of an `incr` or a `touch`. These two calls also accept a number as their key.
 * @throws ShiplogError `bad-key`.
 */
export function keyOrNumber(key: string | number | bigint): string {
  if (typeof key === 'number' || typeof key === 'bigint') return String(key);
  checkKey(key);
  return key;
}

/** @throws ShiplogError `bad-request` or `bad-utf8`. */
export function checkValue(value: unknown): void {
  if (typeof value !== 'string') {
    if (isBytes(value)) return;
    throw new CodedError('bad-request', `the value is ${kindOf(value)}, expected a string or a Uint8Array`);
  }
  if (!value.isWellFormed()) {
    throw new CodedError('bad-utf8', 'the value holds a lone surrogate, which no UTF-8 text can hold');
  }
}

/**
 * Checks the options of a call that writes a value.
 * @throws ShiplogError `bad-request`.
 */
export function checkWriteOptions(options: unknown): void {
  if (options === undefined) return;
  if (typeof options !== 'object' || options === null) {
    throw new CodedError(
      'bad-request',
      `the options are ${kindOf(options)}, expected an object like { ttl: '60s' } or { by: 5 }`,
    );
  }
  checkOptionNames(options);
  for (const [name, value] of Object.entries(options)) {
    if (value === undefined) continue;
    if (name === 'ttl' || name === 'window') checkDuration(name, value);
    if (name === 'expires' && typeof value !== 'string' && !(value instanceof Date)) {
      throw new CodedError('bad-request', `expires is ${kindOf(value)}, expected a time in ISO 8601`);
    }
  }
}

/** @throws ShiplogError `bad-request` if the duration is not a string. */
export function checkDuration(name: string, duration: unknown): void {
  if (typeof duration !== 'string') {
    throw new CodedError('bad-request', `${name} is ${kindOf(duration)}, expected a duration like '30s'`);
  }
}

/** @throws ShiplogError `bad-request` if an option has a name that another store's client uses. */
export function checkOptionNames(options: object | undefined): void {
  for (const [name, value] of Object.entries(options ?? {})) {
    const replacement = FOREIGN_OPTIONS.get(name.toLowerCase());
    if (replacement !== undefined && value !== undefined) {
      throw new CodedError('bad-request', `there is no option ${name}: use ${replacement}`);
    }
  }
}

/**
 * Returns the position that a conditional write expects, null if the key must be absent, or undefined for a
 * write without a condition.
 * @throws ShiplogError `bad-request` if the options contradict each other.
 */
export function expectedPositionOf({ ifPosition, ifAbsent }: WriteOptions): string | null | undefined {
  if (!ifAbsent) return ifPosition;
  if (ifPosition == null) return null;
  throw new CodedError('bad-request', 'ifAbsent and ifPosition are both there, expected one of them');
}

function kindOf(value: unknown): string {
  if (value === undefined || value === null) return String(value);
  return typeof value === 'object' ? 'an object' : `a ${typeof value}`;
}

export function checkKeySelection(keys: unknown): void {
  if (Array.isArray(keys) || typeof (keys as { prefix?: unknown } | null)?.prefix === 'string') return;
  throw new CodedError('bad-request', `got ${typeof keys}, expected an array of keys or { prefix }`);
}
