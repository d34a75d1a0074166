/** The bounds of the option `evict`, and their use as `GET /status` shows it. */
import { readableBytes } from '../base/readable-units.ts';
import { SITE_MARK_SUFFIX, isGatewaySetting } from './gateway-setting.ts';
import { LOCK_PREFIX } from './lock-prefix.ts';

export interface EvictionBound {
  /** It is not empty, and does not lie within the prefix of another bound. */
  readonly prefix: string;
  readonly boundBytes: number;
  /** If true, keys without a deadline are evicted too. */
  readonly evictsAll: boolean;
  /** A key that expires within this time is not evicted. If the bound does not say, `SPARED_TTL_MS` applies. */
  readonly sparedTtlMs?: number;
  /** If present, a write that creates evictable keys may be answered before its sync. */
  readonly isAsync?: true;
}

/** With this header, a write lets the primary answer it before its sync, if it is a fill under an `async` bound. */
export const FILL_HEADER = 'shiplog-fill';
/**
 * A gateway sends this header instead. On a write, it allows a fill. On a read, it makes a replica ask the primary
 * before it reports a missing key.
 */
export const SEES_FILLS_HEADER = 'shiplog-sees-fills';

/** A key that ends within this time is probably a lock, and it frees its space soon. */
export const SPARED_TTL_MS = 300_000;

/** @param ttlMs the time that the key has left, or undefined if it has no deadline. */
export function isEvictable(
  { evictsAll, sparedTtlMs = SPARED_TTL_MS }: Pick<EvictionBound, 'evictsAll' | 'sparedTtlMs'>,
  key: string,
  ttlMs: number | undefined,
): boolean {
  if (key.startsWith(LOCK_PREFIX) || isGatewaySetting(key) || key.endsWith(SITE_MARK_SUFFIX)) return false;
  return ttlMs === undefined ? evictsAll : ttlMs > sparedTtlMs;
}

export interface BoundStatus extends EvictionBound {
  /** The bytes of keys and values under the prefix. */
  readonly usedBytes: number;
  /** True during the first count after a start or a new prefix. `usedBytes` is too low until it ends. */
  readonly isCounting: boolean;
  /** The keys that this node has evicted as the primary. A large collection counts as one. */
  readonly evictedKeys: number;
}

/** Says how full a bound is, for the command line and the console. */
export function describeBound({ prefix, boundBytes, usedBytes, isCounting }: BoundStatus): string {
  const percent = Math.floor((100 * usedBytes) / boundBytes);
  const use = `${isCounting ? 'at least ' : ''}${readableBytes(usedBytes)}`;
  return `${prefix} holds ${use}, ${percent}% of its bound of ${readableBytes(boundBytes)}`;
}

/** Returns a warning if the bound's prefix probably covers other keys than its author meant. */
export function doubtAbout({ prefix }: EvictionBound): string | undefined {
  if (/=[\d.]+ ?[KMG]?i?B/.test(prefix)) {
    return `the bound covers only keys that begin with the whole text "${prefix}": separate two bounds with a comma`;
  }
  if (!/[\p{L}\p{N}]$/u.test(prefix)) return undefined;
  const neighbours = /\/[1-9]\d{0,2}$/.test(prefix)
    ? `${prefix}0/, ${prefix}1/ and so on, which a gateway uses for other databases`
    : `${prefix}2/ and ${prefix}-old/`;
  return `the bound of ${prefix} evicts all keys that begin with that text, also under ${neighbours}: add a slash to cover only ${prefix}/`;
}
