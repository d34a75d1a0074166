/**
 * Handles the `Idempotency-Key` header, which lets a client retry a write without executing it twice.
 *
 * The log stores two things about such a request:
 * - The request id identifies the header's value, so that a retry is recognized (see request-ids.ts).
 * - The fingerprint is a hash of everything that determines what is written. It detects a different request
 *   that reuses the header's value. It leaves out the requested durability (`ack`), which a retry may change.
 */
import { ShiplogError } from '../../base/errors.ts';
import type { AliasedRequest } from '../../protocol/requested-operation.ts';
import { QUOTED_KEY, requestIdsOf } from './request-ids.ts';
import { type HashedPart, sha256Of } from './sha256-of-parts.ts';

export const IDEMPOTENCY_HEADER = 'idempotency-key';
/** Many HTTP libraries use this name. It counts if the request has no `Idempotency-Key`. */
export const IDEMPOTENCY_ALIAS = 'x-idempotency-key';
export const IDEMPOTENCY_KEY_LENGTH_MAX = 255;
const BARE_KEY = /^[\x21-\x7e]{1,255}$/;
/** The length of the fingerprint, in hex digits. */
const FINGERPRINT_LENGTH = 16;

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
