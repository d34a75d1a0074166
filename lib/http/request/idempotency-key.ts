/**
 * Handles the `Idempotency-Key` header, which lets a client retry a write without executing it twice.
 *
 * A client may send the header's value bare (abc) or quoted ("abc", as in RFC 8941), and both mean the same.
 * Three hashes are computed for such a request:
 *
 * - The request id is a hash of the value exactly as sent. The log stores it, so that a retry is recognized.
 *   The value is not normalized first, because the ids that releases up to 0.10.2 stored must still match.
 * - The alias is a hash of the value with its quotes added or removed. It lets a retry use either form.
 * - The fingerprint is a hash of everything that determines what is written. It detects a different request
 *   that reuses the value. It leaves out the requested durability (`ack`), which a retry may change.
 */
import { createHash, hash } from 'node:crypto';
import { ShiplogError } from '../../base/errors.ts';
import type { AliasedRequest } from '../../protocol/requested-operation.ts';

export const IDEMPOTENCY_HEADER = 'idempotency-key';
export const IDEMPOTENCY_KEY_LENGTH_MAX = 255;
const BARE_KEY = /^[\x21-\x7e]{1,255}$/;
const QUOTED_KEY = /^"(?:[\x20\x21\x23-\x5b\x5d-\x7e]|\\["\\]){1,255}"$/;
/** The lengths of the request id and of the fingerprint, in hex digits. */
const ID_LENGTH = 32;
const FINGERPRINT_LENGTH = 16;

/** The parts of a request that identify it across retries. */
interface KeyedRequest {
  readonly idempotencyKey: string | undefined;
  readonly head: { readonly method: string; readonly terms: string };
}

/**
 * Checks that the `Idempotency-Key` header, if there is one, has a valid length and characters.
 * @throws ShiplogError `bad-request`.
 */
export function checkIdempotencyKey({ idempotencyKey: key }: Pick<KeyedRequest, 'idempotencyKey'>): void {
  if (key === undefined || BARE_KEY.test(key) || QUOTED_KEY.test(key)) return;
  throw new ShiplogError(
    'bad-request',
    `Idempotency-Key is invalid (length ${key.length}), expected 1 to ${IDEMPOTENCY_KEY_LENGTH_MAX} ` +
      'visible ASCII characters; a key with spaces needs double quotes',
  );
}

/**
 * Returns the request's id and fingerprint, or undefined if it has no idempotency key.
 * @param content the keys and values that the request writes.
 */
export function idempotentRequestOf(
  { head, idempotencyKey }: KeyedRequest,
  content: string | Buffer,
): AliasedRequest | undefined {
  if (idempotencyKey === undefined) return undefined;
  const terms = `["${head.method}",${head.terms}]`;
  const fingerprint =
    typeof content === 'string'
      ? hash('sha256', terms + content)
      : createHash('sha256').update(terms).update(content).digest('hex');
  const alias = otherSpellingOf(idempotencyKey);
  return {
    requestId: idOf(idempotencyKey),
    aliasId: alias === undefined ? undefined : idOf(alias),
    fingerprint: fingerprint.slice(0, FINGERPRINT_LENGTH),
  };
}

/**
 * Turns the idempotency key abc into "abc" with quotes, or the reverse. The header's quoting rules (RFC 8941)
 * match JSON's for printable ASCII, so `JSON.stringify` and `JSON.parse` can do the work.
 */
function otherSpellingOf(key: string): string | undefined {
  if (!QUOTED_KEY.test(key)) return JSON.stringify(key);
  const bare = JSON.parse(key) as string;
  // If the key is still in quotes after one pair was removed, it has no bare spelling. A header with that
  // text would be unquoted again, and so would name a different key.
  return QUOTED_KEY.test(bare) ? undefined : bare;
}

function idOf(spelling: string): string {
  return hash('sha256', spelling).slice(0, ID_LENGTH);
}
