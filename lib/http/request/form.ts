/**
 * Extracts the value from a body with the content type of a form. curl sends every `-d` body with that type,
 * whether it is URL-encoded or typed by hand:
 *
 *   value=a+b%26c          an encoded form with one field, which is decoded
 *   value=10:00+01:00      typed by hand, because encoders escape a colon; the plus stays a plus
 *   hello                  typed by hand, and stored as it is
 *   a%20b                  stored as it is, because it lacks `value=`
 *   value=10\nname=x\n     refused, because it may be a form or a file that happens to begin like one
 */
import { ShiplogError } from '../../base/errors.ts';
import { percentDecode } from './percent.ts';

/**
 * Returns the bytes of the value in a form body.
 * @throws ShiplogError `bad-form`, with the cause and a remedy.
 */
export function textInForm(body: Buffer): Buffer {
  if (body.toString('latin1', 0, FIELD.length) !== FIELD) return body;
  const field = body.subarray(FIELD.length);
  // Refuse a body that ends with a newline, because it is probably a raw file and not a form. A form rarely
  // ends that way: a shell strips the final newline from $(…), and `curl -d @FILE` strips all newlines.
  if (LINE_ENDS.includes(field.at(-1))) {
    throw badForm(
      'the body begins with value= as a form does, ' +
        'but ends with a line end as a file does (curl -T FILE stores a file as it is)',
    );
  }
  const ampersand = field.indexOf('&');
  if (ampersand !== -1) {
    throw badForm(
      `the form has a second field after the & at position ${FIELD.length + ampersand}, ` +
        'expected value= alone',
    );
  }
  if (!(field.includes('%') || field.includes('+')) || NOT_OF_ENCODERS.test(field.toString('latin1'))) {
    return field;
  }

  const decoded = percentDecode(field, { plusIsSpace: true });
  if (!decoded.ok) {
    throw badForm(
      `the form has ${JSON.stringify(decoded.escape)} at position ${FIELD.length + decoded.index}, ` +
        'expected % and two hex digits',
    );
  }
  return decoded.bytes;
}

const FIELD = 'value=';
const LINE_ENDS: readonly (number | undefined)[] = [0x0a, 0x0d];
/**
 * Matches a character that never appears in a URL-encoded field, such as a space or a colon. A field with
 * such a character must have been typed by hand, so it is stored without decoding.
 */
const NOT_OF_ENCODERS = /[^\w.~*!'()%+-]/;

function badForm(what: string): ShiplogError {
  return new ShiplogError(
    'bad-form',
    `${what}; with curl, --data-urlencode "value=…" writes any text as one field, ` +
      'and -H "Content-Type: text/plain" sends a body as it is',
  );
}
