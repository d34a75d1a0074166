/**
 * Decides whether a response in JSON may have binary values. Such a value has the member `base64` in place of
 * `value`. A client that does not know this member would take the key for missing, so it has to ask for it.
 */
import { ShiplogError } from '../../base/errors.ts';
import { type Value, type ValueDocument, isBinary, valueDocumentOf } from '../../protocol/value.ts';
import { quoted } from '../request/query.ts';

/**
 * Returns the JSON member that holds a key's value.
 * @param hasBase64 true if the request accepts base64.
 * @throws ShiplogError `binary-value` if the value is binary, and the request does not.
 */
export function shownValue(key: string, value: Value, hasBase64: boolean): ValueDocument {
  if (isBinary(value) && !hasBase64) throw binaryValue(key);
  return valueDocumentOf(value);
}

/**
 * Returns the error for a request that accepts only text, and has met a binary value.
 * @param remedy tells the client how to get the value.
 */
export function binaryValue(key: string, remedy = 'add bytes=base64 to the query'): ShiplogError {
  return new ShiplogError('binary-value', `the value of ${quoted(key)} is not UTF-8 text: ${remedy}`, {
    extra: { key },
  });
}
