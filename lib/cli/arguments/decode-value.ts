import { ShiplogError } from '../../base/errors.ts';

/**
 * Decodes a value as UTF-8 and keeps any byte order mark.
 * @throws ShiplogError `bad-utf8` if the bytes are not UTF-8. The message names `source`.
 */
export function decodeValue(content: Uint8Array, source: string): string {
  try {
    return new TextDecoder('utf-8', { fatal: true, ignoreBOM: true }).decode(content);
  } catch (error) {
    throw new ShiplogError(
      'bad-utf8',
      `${source} is not UTF-8 text; values are text: encode other content first, e.g. with base64`,
      { cause: error },
    );
  }
}
