import { isUtf8 } from 'node:buffer';
import { ShiplogError } from '../../base/errors.ts';
import { LIMITS } from '../../base/limits.ts';
import type { ByteRange } from '../../protocol/operation-codec.ts';
import { percentDecode } from './percent.ts';

/**
 * Percent-decodes a key strictly, exactly once. `a/b` and `a%2Fb` are the same key; `..`, `__proto__`, NUL
 * and emoji are ordinary keys. Unescaped non-ASCII bytes are accepted, so that `curl localhost:4455/get/café`
 * works.
 * @param raw the path after the route.
 * @returns `raw` itself if there is nothing to decode.
 * @throws ShiplogError `bad-key` with the fault.
 */
export function decodeKey(raw: ByteRange): ByteRange {
  const { bytes: encoded, start, end } = raw;
  if (start === end) {
    throw new ShiplogError('bad-key', 'the key is empty, expected at least one byte after the last /');
  }
  if (isPlain(raw)) return raw;

  const decoded = percentDecode(encoded.subarray(start, end), { plusIsSpace: false });
  if (!decoded.ok) {
    throw new ShiplogError(
      'bad-key',
      `the key has ${JSON.stringify(decoded.escape)} at position ${decoded.index}, ` +
        'expected % and two hex digits (a percent sign itself is %25)',
    );
  }
  const { bytes } = decoded;
  if (bytes.length > LIMITS.keyBytesMax) {
    throw new ShiplogError(
      'bad-key',
      `the key is ${bytes.length} bytes long, expected at most ${LIMITS.keyBytesMax}`,
    );
  }
  if (!isUtf8(bytes)) throw new ShiplogError('bad-key', 'the percent-decoded key is not valid UTF-8');
  return { bytes, start: 0, end: bytes.length };
}

/** Encodes a key for use in a URL path. Slashes stay unescaped unless the key has a `.` or `..` segment. */
export function encodeKey(key: string): string {
  return escapeDotSegments(encodeKeepingSlashes(key));
}

export function encodeKeepingSlashes(text: string): string {
  return encodeURIComponent(text).replaceAll('%2F', '/');
}

/**
 * Keeps clients from removing `.` and `..` segments from a percent-encoded key. Clients normalize paths (RFC
 * 3986, 5.2.4), so a request for the key `a/../b` would ask for `b`.
 *
 * - If the key has slashes, the slashes are escaped: `a%2F..%2Fb`. Escaping the dots is not enough,
 *   because browsers also remove segments of escaped dots.
 * - If the key is just `.` or `..`, only the dots can be escaped. A browser still removes the segment. The
 *   path then has no key at all, so the request can't reach a wrong key.
 */
export function escapeDotSegments(encodedKey: string): string {
  if (!DOT_SEGMENT.test(encodedKey)) return encodedKey;
  return encodedKey.includes('/') ? encodedKey.replaceAll('/', '%2F') : encodedKey.replaceAll('.', '%2E');
}

const DOT_SEGMENT = /(?:^|\/)(?:\.|%2e){1,2}(?:\/|$)/i;

/** Returns whether a key needs no decoding and is within the length limit. */
function isPlain({ bytes, start, end }: ByteRange): boolean {
  if (end - start > LIMITS.keyBytesMax) return false;
  let index = start;
  while (index < end && bytes[index]! < FIRST_BEYOND_ASCII && bytes[index] !== PERCENT) index += 1;
  return index === end;
}

const PERCENT = 0x25;
const FIRST_BEYOND_ASCII = 0x80;
