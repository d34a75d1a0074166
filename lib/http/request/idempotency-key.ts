/**
 * Handles `Idempotency-Key`, which lets a client retry a write without executing it twice. A request with
 * this header gets three hashes:
 *
 * - The request id is a hash of the idempotency key, exactly as sent. The log stores it, so that a retry is
 *   recognized.
 * - The fingerprint is a hash of everything that determines what is written. It detects a different request
 *   that reuses the key. It leaves out the ack level, which a retry may change.
 * - The alias is the id that the request would have if its key were spelled the other way.
 *
 * A key has two spellings that mean the same: bare (abc) and quoted ("abc", an RFC 8941 String). The alias
 * lets a retry use either. We can't simply normalize the key before hashing, because releases up to 0.10.2
 * hash it as sent.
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

/** @throws ShiplogError `bad-request`. */
export function checkIdempotencyKey({ idempotencyKey: key }: Pick<KeyedRequest, 'idempotencyKey'>): void {
  if (key === undefined || BARE_KEY.test(key) || QUOTED_KEY.test(key)) return;
  const got = `${key.length} characters or one that is no visible ASCII`;
  const expected = '1 to 255 of these; a key with spaces needs double quotes';
  throw new ShiplogError('bad-request', `Idempotency-Key has ${got}, expected ${expected}`);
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
 * Adds quotes to a bare idempotency key, or removes them from a quoted one. The JSON functions can do this,
 * because JSON quotes printable ASCII just as RFC 8941 does.
 */
function otherSpellingOf(key: string): string | undefined {
  if (!QUOTED_KEY.test(key)) return JSON.stringify(key);
  const bare = JSON.parse(key) as string;
  // If the result still has quotes, the key has no bare form. For example, unquoting "\"abc\"" gives "abc". A
  // client that sends "abc" means the key abc, which is a different key.
  return QUOTED_KEY.test(bare) ? undefined : bare;
}

function idOf(spelling: string): string {
  return hash('sha256', spelling).slice(0, ID_LENGTH);
}
