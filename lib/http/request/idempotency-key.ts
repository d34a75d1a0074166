/**
 * Handles the `Idempotency-Key` header, which lets a client retry a write without executing it twice.
 *
 * The log stores two things about such a request:
 * - The request id identifies the header's value, so that a retry is recognized (see request-ids.ts).
 * - The fingerprint is a hash of everything that determines what is written. It detects a different request
 *   that reuses the header's value. It leaves out the requested durability (`ack`), which a retry may change.
 */
import { createHash, hash } from 'node:crypto';
import { ShiplogError } from '../../base/errors.ts';
import type { AliasedRequest } from '../../protocol/requested-operation.ts';
import { QUOTED_KEY, requestIdsOf } from './request-ids.ts';
import { KIB } from '../../base/limits.ts';
import { CHARACTER_BYTES_MAX } from '../../base/utf8.ts';
import { type ByteRange, copyBytes, writeText } from '../../protocol/operation-codec.ts';

export const IDEMPOTENCY_HEADER = 'idempotency-key';
/** Many HTTP libraries use this name. It counts if the request has no `Idempotency-Key`. */
export const IDEMPOTENCY_ALIAS = 'x-idempotency-key';
export const IDEMPOTENCY_KEY_LENGTH_MAX = 255;
const BARE_KEY = /^[\x21-\x7e]{1,255}$/;
/** The length of the fingerprint, in hex digits. */
const FINGERPRINT_LENGTH = 16;
/** Small inputs are joined in this buffer, because one call of `hash` is faster than `createHash`. */
const JOINED = Buffer.allocUnsafeSlow(16 * KIB);

/** The keys and values that a request writes, in the order in which they are hashed. */
export type RequestContent = readonly HashedPart[];

/** The parts of a request's head that determine what the request writes. */
interface FingerprintedHead {
  readonly method: string;
  readonly terms: string;
}

/** @throws ShiplogError `bad-request` if the idempotency key has an invalid length or character. */
export function checkIdempotencyKey({
  idempotencyKey: key,
}: {
  readonly idempotencyKey: string | undefined;
}): void {
  if (key === undefined || BARE_KEY.test(key) || QUOTED_KEY.test(key)) return;
  throw new ShiplogError(
    'bad-request',
    `Idempotency-Key is invalid (length ${key.length}), expected 1 to ${IDEMPOTENCY_KEY_LENGTH_MAX} ` +
      'visible ASCII characters; a key with spaces needs double quotes',
  );
}

/** Returns the ids and the fingerprint of a request that has an idempotency key. */
export function idempotentRequestOf(
  idempotencyKey: string,
  head: FingerprintedHead,
  content: RequestContent,
  namespace = '',
): AliasedRequest {
  const { requestId, aliasIds } = requestIdsOf(idempotencyKey, namespace);
  const fingerprint = sha256Of(['["', head.method, '",', head.terms, ']', ...content]);
  return { requestId, aliasIds, fingerprint: fingerprint.slice(0, FINGERPRINT_LENGTH) };
}

/** A part of the input of a hash. A string is hashed as UTF-8. */
export type HashedPart = string | ByteRange;

/** Returns the SHA-256 of all parts, joined in their order, as hex digits. */
export function sha256Of(parts: readonly HashedPart[]): string {
  let length = 0;
  for (const part of parts) {
    const bytesMax = typeof part === 'string' ? CHARACTER_BYTES_MAX * part.length : part.end - part.start;
    if (length + bytesMax > JOINED.length) return sha256OfLarge(parts);
    if (typeof part === 'string') {
      length += writeText(part, JOINED, length);
    } else {
      copyBytes(part, JOINED, length);
      length += bytesMax;
    }
  }
  return hash('sha256', JOINED.subarray(0, length));
}

function sha256OfLarge(parts: readonly HashedPart[]): string {
  const running = createHash('sha256');
  for (const part of parts) {
    running.update(typeof part === 'string' ? part : part.bytes.subarray(part.start, part.end));
  }
  return running.digest('hex');
}
