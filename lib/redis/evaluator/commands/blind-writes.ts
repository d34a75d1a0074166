/**
 * Blind writes: commands such as SET, DEL and INCR map directly to operations of the store. They need no
 * read, so they never conflict. Each function returns undefined for unusual arguments, and the command is
 * then evaluated normally.
 */
import { encodeString } from '../stored/stored-value.ts';
import type { Bytes } from '../resp/reply.ts';

export type BlindWrite = { readonly key: Bytes } & (
  | { readonly kind: 'set'; readonly value: Bytes; readonly ttl: string | undefined }
  | { readonly kind: 'del' }
  | { readonly kind: 'touch'; readonly ttl: string }
  | { readonly kind: 'incr'; readonly by: string }
  /** For a `publish`, `key` is the name of the channel. */
  | { readonly kind: 'publish'; readonly value: Bytes; readonly isSharded: boolean }
);

const LIFETIME = /^[1-9]\d{0,8}$/;
const AMOUNT = /^-?[1-9]\d{0,17}$/;
const UNITS: Readonly<Record<string, string>> = { EX: 's', PX: 'ms' };

export function blindSet(key: Bytes, value: Bytes, options: readonly Bytes[]): BlindWrite[] | undefined {
  const ttl = options.length === 2 ? ttlOf(options[0]!, options[1]!) : undefined;
  if (options.length > 0 && ttl === undefined) return undefined;
  return [{ kind: 'set', key, value: encodeString(value), ttl }];
}

export function blindTouch(key: Bytes, unit: Bytes, amount: Bytes): BlindWrite[] | undefined {
  const ttl = ttlOf(unit, amount);
  return ttl === undefined ? undefined : [{ kind: 'touch', key, ttl }];
}

export function blindIncrement(key: Bytes, by: Bytes): BlindWrite[] | undefined {
  return AMOUNT.test(by) ? [{ kind: 'incr', key, by }] : undefined;
}

function ttlOf(unit: Bytes, amount: Bytes): string | undefined {
  const suffix = UNITS[unit.toUpperCase()];
  return suffix !== undefined && LIFETIME.test(amount) ? amount + suffix : undefined;
}
