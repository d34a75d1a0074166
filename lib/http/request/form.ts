/**
 * The value in a body that calls itself a form. curl calls every body of `-d` so, whether it was encoded or
 * typed:
 *
 *   value=a+b%26c              encoded: the one field of a form
 *   value=10:00+01:00          typed after `value=`: encoders leave no colon, so the plus is a plus
 *   hello                      typed
 *   a%20b                      no `value=`: stored as it is, even if it looks encoded
 *   value=10\nname=x\n         a file that happens to begin like our field: refused, since either reading may be wrong
 */
import { ShiplogError } from '../../base/errors.ts';
import { percentDecode } from './percent.ts';

/**
 * The bytes of the text.
 * @throws ShiplogError `bad-form` saying what is wrong, and what to do.
 */
export function textInForm(body: Buffer): Buffer {
  if (body.toString('latin1', 0, FIELD.length) !== FIELD) return body;
  const field = body.subarray(FIELD.length);
  // A shell takes the last line end from $(…), and `curl -d @FILE` takes all: what ends with one was sent as
  // it is.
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
/** Encoders write letters, digits and escapes, some of them a few signs more. */
const NOT_OF_ENCODERS = /[^\w.~*!'()%+-]/;

function badForm(what: string): ShiplogError {
  return new ShiplogError(
    'bad-form',
    `${what}; with curl, --data-urlencode "value=…" writes any text as one field, ` +
      'and -H "Content-Type: text/plain" sends a body as it is',
  );
}
