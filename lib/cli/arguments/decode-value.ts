import { ShiplogError } from '../../base/errors.ts';

/**
 * A value, as it is.
 * @throws ShiplogError `bad-utf8` where `source`, as the message names it, holds no text.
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
