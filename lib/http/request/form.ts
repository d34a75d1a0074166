/**
 * Extracts the value to store from an `application/x-www-form-urlencoded` body. curl sends every `-d` body
 * with that type, even if it is not URL-encoded. So the content decides how it is read:
 *
 *   value=a+b%26c          is decoded to `a b&c`
 *   value=10:00+01:00      gives `10:00+01:00`; it is not decoded, as an encoder would have escaped `:`
 *   hello                  is stored unchanged, because it does not start with `value=`
 *   a%20b                  is stored unchanged, for the same reason
 *   value=10\nname=x\n     is refused, because it could be a form or a file that begins like one
 */
import { ShiplogError } from '../../base/errors.ts';
import { percentDecode } from './percent.ts';

/**
 * Returns the content of the field if the body starts with `value=`, and any other body unchanged.
 * @throws ShiplogError `bad-form` if that field ends in a line break, precedes another, or has an invalid escape.
 */
export function textInForm(body: Buffer): Buffer {
  if (body.toString('latin1', 0, FIELD.length) !== FIELD) return body;
  const field = body.subarray(FIELD.length);
  // This is probably a raw file, which decoding would change. A form rarely ends in a newline, because $(…) and
  // `curl -d @FILE` strip it.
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
/** An encoder would have escaped these characters, so a value that has one is stored without decoding. */
const NOT_OF_ENCODERS = /[^\w.~*!'()%+-]/;

function badForm(what: string): ShiplogError {
  return new ShiplogError(
    'bad-form',
    `${what}; with curl, --data-urlencode "value=…" writes any text as one field, ` +
      'and -H "Content-Type: text/plain" sends a body as it is',
  );
}
