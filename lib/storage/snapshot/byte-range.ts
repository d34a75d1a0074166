/** A parsed Range header (RFC 9110). Only a single byte range is supported. */
export type RequestedRange =
  | { readonly kind: 'whole' }
  /** A range within the file. Both of its ends are inclusive. */
  | { readonly kind: 'part'; readonly fromByte: number; readonly throughByte: number }
  | { readonly kind: 'unsatisfiable' };

/**
 * As the RFC allows, a header that is malformed, has another unit or lists several ranges selects the whole
 * file.
 */
export function parseByteRange(header: string | undefined, sizeBytes: number): RequestedRange {
  const match = /^\s*bytes\s*=\s*(\d{0,15})\s*-\s*(\d{0,15})\s*$/i.exec(header ?? '');
  if (match === null) return { kind: 'whole' };
  const [, first, last] = match;
  if (first === '') {
    if (last === '') return { kind: 'whole' };
    const count = Math.min(Number(last), sizeBytes);
    if (count === 0) return { kind: 'unsatisfiable' };
    return { kind: 'part', fromByte: sizeBytes - count, throughByte: sizeBytes - 1 };
  }
  const fromByte = Number(first);
  const throughByte = last === '' ? sizeBytes - 1 : Math.min(Number(last), sizeBytes - 1);
  if (last !== '' && Number(last) < fromByte) return { kind: 'whole' };
  if (fromByte >= sizeBytes) return { kind: 'unsatisfiable' };
  return { kind: 'part', fromByte, throughByte };
}
