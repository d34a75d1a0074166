/**
 * Decides which formats a cluster may begin although no client has asked for them. A cluster can't see all
 * readers of its data, so a new release alone is no permission. There are two permissions:
 *
 * - The founder of a cluster marks the id of the first epoch with its write level. Every log, snapshot and
 *   archive has that id, and earlier releases keep it.
 * - `shiplog upgrade finish` logs an upgrade record, which raises the write level of each table that applies
 *   it. The record is an idempotency record with a marked id, so no reader of keys sees it or can delete it.
 */
import type { EpochHistory } from './epoch-history.ts';
import type { IdempotentRequest } from './idempotency-record.ts';
import { FIRST_WRITE_LEVEL, WRITE_KINDS, type WriteKind } from './write-level.ts';

/** The level of each of these formats must be a format of the table too: see `allowGatedFormats`. */
const GATED_FORMATS = ['renewals', 'pages', 'expiryBuckets'] as const satisfies readonly WriteKind[];

/** The permissions name this kind's level. Later levels change no format. */
export const NEWEST_FORMAT = GATED_FORMATS.at(-1)!;
const FORMAT_LEVEL = WRITE_KINDS[NEWEST_FORMAT].level;

export type GatedFormat = (typeof GATED_FORMATS)[number];

/** A marked id has 8 random bytes, "shiplog" in ASCII, and one byte for the write level. */
const RANDOM_DIGITS = 16;
const MARK = '736869706c6f67';

/** Sorts the gated formats into those that the cluster may write, and those that wait for an operator. */
export function judgeFormats(
  history: EpochHistory,
  tableLevel: number,
): { readonly allowed: readonly GatedFormat[]; readonly waiting: readonly GatedFormat[] } {
  const level = Math.max(tableLevel, markedLevelOf(history.epochs[0]?.id ?? ''));
  const allowed = gatedFormatsThrough(level);
  return { allowed, waiting: GATED_FORMATS.filter((format) => !allowed.includes(format)) };
}

export function gatedFormatsThrough(writeLevel: number): readonly GatedFormat[] {
  return GATED_FORMATS.filter((format) => WRITE_KINDS[format].level <= writeLevel);
}

/** Returns the request under which a batch logs an upgrade record. No client's request hashes to zero. */
export function upgradeRequest(randomId: string): IdempotentRequest {
  return { requestId: markedWithOwnLevel(randomId), fingerprint: '0'.repeat(16) };
}

export function markedWithOwnLevel(randomId: string): string {
  return randomId.slice(0, RANDOM_DIGITS) + MARK + FORMAT_LEVEL.toString(16).padStart(2, '0');
}

/** Returns the write level in an id, as far as this release knows it. An id without the mark has the first. */
export function markedLevelOf(id: string): number {
  if (!id.startsWith(MARK, RANDOM_DIGITS)) return FIRST_WRITE_LEVEL;
  return Math.min(Number.parseInt(id.slice(-2), 16), FORMAT_LEVEL);
}
