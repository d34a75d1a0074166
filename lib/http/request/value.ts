/**
 * Extracts the value from a request body. The headers determine the body's format, and are checked before the
 * body is read, so that an unsupported upload is refused early.
 */
import type { IncomingHttpHeaders } from 'node:http';

import { ShiplogError } from '../../base/errors.ts';
import { valueTooLarge } from '../../protocol/json-document.ts';
import { KIB, LIMITS } from '../../base/limits.ts';
import type { ByteRange, ValueRange } from '../../protocol/operation-codec.ts';
import type { BodyBounds } from './body-bounds.ts';
import { textInForm } from './form.ts';
import { parseJsonString } from './json-string.ts';
import { BINARY_TYPE, parseMediaType } from './media-type.ts';
import { isText } from '../../base/utf8.ts';
import { quoted } from './query.ts';

/** A body of the kind `bytes` may hold anything. The other kinds claim to be text, and must be UTF-8. */
export type BodyKind = TextKind | 'bytes';
export type TextKind = 'json' | 'form' | 'text';

/**
 * Returns the body's format according to its headers.
 * @throws ShiplogError `unsupported-media-type` for compression, multipart, or a charset other than UTF-8.
 */
export function bodyKindOf(headers: IncomingHttpHeaders): BodyKind {
  const encoding = headers['content-encoding'];
  if (encoding !== undefined && encoding.trim().toLowerCase() !== 'identity') {
    throw new ShiplogError(
      'unsupported-media-type',
      `the body has Content-Encoding ${quoted(encoding)}, expected none: send it uncompressed, ` +
        'or leave the header out to store the compressed bytes',
    );
  }
  const header = headers['content-type'];
  if (header === undefined) return 'bytes';

  const { essence, charset } = parseMediaType(header);
  if (essence.startsWith('multipart/')) {
    throw new ShiplogError(
      'unsupported-media-type',
      `the body is ${quoted(essence)}, expected the value alone (with curl, instead of -F: ` +
        '-T FILE for a file, -d TEXT for a text)',
    );
  }
  if (charset !== undefined && charset !== 'utf-8' && charset !== 'utf8') {
    throw new ShiplogError(
      'unsupported-media-type',
      `the body has the charset ${quoted(charset)}, expected utf-8`,
    );
  }
  if (essence === 'application/json') return 'json';
  if (essence === 'application/x-www-form-urlencoded') return 'form';
  return charset !== undefined || essence.startsWith('text/') || essence.endsWith('+json') ? 'text' : 'bytes';
}

/** Each limit fits the largest value with every byte escaped: six bytes in JSON, and three in a form. */
export const VALUE_BOUNDS: Readonly<Record<BodyKind, BodyBounds>> = {
  bytes: { bytesMax: LIMITS.valueBytesMax, tooLarge: valueTooLarge },
  text: { bytesMax: LIMITS.valueBytesMax, tooLarge: valueTooLarge },
  json: { bytesMax: 6 * LIMITS.valueBytesMax + KIB, tooLarge: bodyTooLarge },
  form: { bytesMax: 3 * LIMITS.valueBytesMax + KIB, tooLarge: bodyTooLarge },
};

function bodyTooLarge(got: string): ShiplogError {
  return new ShiplogError(
    'value-too-large',
    `the body has ${got}, more than any value of at most ${LIMITS.valueBytesMax} bytes takes`,
  );
}

/**
 * Returns the value to store, decoded from a text, JSON or form body.
 * @throws ShiplogError `bad-json`, `bad-form`, `bad-utf8` or `value-too-large`, saying what is wrong.
 */
export function decodeValue(kind: TextKind, body: Buffer): string {
  const text = decodeText(kind === 'form' ? textInForm(body) : body);
  const value = kind === 'json' ? parseJsonString(text) : text;
  const bytes = kind === 'text' ? body.length : Buffer.byteLength(value);
  if (bytes > LIMITS.valueBytesMax) throw valueTooLarge(`${bytes} bytes`);
  return value;
}

/**
 * Returns the bytes of the value in a body. The result may share the body's memory.
 * @throws the same errors as `decodeValue`.
 */
export function valueBytesOf(kind: BodyKind, body: ByteRange): ValueRange {
  if (kind === 'bytes') {
    const { bytes, start, end } = body;
    if (end - start > LIMITS.valueBytesMax) throw valueTooLarge(`${end - start} bytes`);
    return isText(bytes, start, end) ? body : { bytes, start, end, isBinary: true };
  }
  // Usually the body is the value itself, and needs no decoding or copy.
  if (
    kind === 'text' &&
    body.end - body.start <= LIMITS.valueBytesMax &&
    isText(body.bytes, body.start, body.end)
  ) {
    return body;
  }
  const bytes = Buffer.from(decodeValue(kind, body.bytes.subarray(body.start, body.end)));
  return { bytes, start: 0, end: bytes.length };
}

function decodeText(bytes: Buffer): string {
  if (isText(bytes, 0, bytes.length)) return bytes.toString();
  throw new ShiplogError(
    'bad-utf8',
    `the body is not valid UTF-8; to store any bytes, send Content-Type: ${BINARY_TYPE} (with curl: -T FILE)`,
  );
}
