/**
 * `Idempotency-Key`: the client may send the request again, and it is carried out once. What tells it from
 * another request under the same key is all that decides on what is written; how durable that has to be may
 * change from one attempt to the next.
 *
 * A key comes bare, or in quotes as a String of RFC 8941, and both spellings are the same key. The log has
 * the id of the spelling that was sent, where nodes up to 0.10.2 also store and find it. So a request carries
 * the id of the other spelling as an alias.
 */
import { createHash, hash } from 'node:crypto';
import { ShiplogError } from '../../base/errors.ts';
import type { AliasedRequest } from '../../protocol/requested-operation.ts';

export const IDEMPOTENCY_HEADER = 'idempotency-key';
export const IDEMPOTENCY_KEY_LENGTH_MAX = 255;
const BARE_KEY = /^[\x21-\x7e]{1,255}$/;
const QUOTED_KEY = /^"(?:[\x20\x21\x23-\x5b\x5d-\x7e]|\\["\\]){1,255}"$/;
/** Hex digits. */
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
 * Undefined where it does not have such a key.
 * @param content what it wants to be written, and where.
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

/** For printable ASCII, the strings of JSON are those of RFC 8941. */
function otherSpellingOf(key: string): string | undefined {
  if (!QUOTED_KEY.test(key)) return JSON.stringify(key);
  const bare = JSON.parse(key) as string;
  // A key that includes its own quotes has no bare spelling.
  return QUOTED_KEY.test(bare) ? undefined : bare;
}

function idOf(spelling: string): string {
  return hash('sha256', spelling).slice(0, ID_LENGTH);
}
