/**
 * Derives the 16-byte id under which a request's idempotency key is stored. There are two forms of id:
 *
 *   hashed    the SHA-256 of the key, exactly as the client sent it
 *   ordered   for a key such as client7-1234: the SHA-256 of "client7-", followed by the number 1234
 *
 * Ordered ids make writes faster. A client's ids are neighbours in SQLite's index, so a transaction changes a
 * few index pages instead of all of them.
 *
 * A client may send the same key bare (abc) or quoted ("abc", as in RFC 8941), and the two hashed ids differ.
 * The first attempt of a request may thus be stored under any of three ids, and a retry looks up all three.
 */
import { hash } from 'node:crypto';

/** Matches an idempotency key that stands in double quotes. */
export const QUOTED_KEY = /^"(?:[\x20\x21\x23-\x5b\x5d-\x7e]|\\["\\]){1,255}"$/;

export interface RequestIds {
  /** The id to store, as 32 hex digits. */
  readonly requestId: string;
  /** The other ids under which an earlier attempt of the request may be stored. */
  readonly aliasIds: readonly string[];
}

/** The lengths of a whole id and of the number in an ordered id, in hex digits. */
const ID_LENGTH = 32;
const COUNT_LENGTH = 12;
/** A number with at most this many decimal digits fits into the last 6 bytes of an ordered id. */
const COUNT_DIGITS_MAX = 14;

/** @param namespace is hashed before the key. It keeps the keys of different tokens apart. */
export function requestIdsOf(key: string, namespace = ''): RequestIds {
  const isQuoted = QUOTED_KEY.test(key);
  // The header's quoting rules match JSON's for printable ASCII, so the JSON functions can do the work.
  const bare = isQuoted ? (JSON.parse(key) as string) : key;
  const asSent = hashedIdOf(namespace + key);
  const aliasIds: string[] = [];
  // Add the other spelling: "abc" for abc, and abc for "abc". A key that itself stands in quotes has none: the
  // header "\"abc\"" can't be shortened to "abc", which names the key abc.
  if (!isQuoted) aliasIds.push(hashedIdOf(namespace + JSON.stringify(key)));
  else if (!QUOTED_KEY.test(bare)) aliasIds.push(hashedIdOf(namespace + bare));

  const ordered = orderedIdOf(namespace + bare);
  if (ordered === undefined) return { requestId: asSent, aliasIds };
  // Releases up to 1.1 store the hashed id while a member's release is unknown.
  aliasIds.push(asSent);
  return { requestId: ordered, aliasIds };
}

function hashedIdOf(spelling: string): string {
  return hash('sha256', spelling).slice(0, ID_LENGTH);
}

/** Returns the ordered id of a key, or undefined if the key does not end in a number above zero. */
function orderedIdOf(key: string): string | undefined {
  const countStart = startOfCount(key);
  if (countStart === key.length) return undefined;
  const prefix = hash('sha256', key.slice(0, countStart)).slice(0, ID_LENGTH - COUNT_LENGTH);
  return prefix + Number(key.slice(countStart)).toString(16).padStart(COUNT_LENGTH, '0');
}

/**
 * Returns the index at which the number at the end of a key starts, or the key's length if there is none.
 * Leading zeros are not part of the number, so that a-7 and a-007 get different ids.
 */
function startOfCount(key: string): number {
  let start = key.length;
  for (let at = key.length - 1; at >= 0 && key.length - at <= COUNT_DIGITS_MAX; at -= 1) {
    const character = key[at]!;
    if (character < '0' || character > '9') break;
    if (character !== '0') start = at;
  }
  return start;
}
