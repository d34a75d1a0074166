import assert from 'node:assert';

/** Narrows a value in a test that writes only text. An absent value stays absent. */
export function asText<Found extends string | Buffer | null | undefined>(
  value: Found,
): Exclude<Found, Buffer> {
  assert(!Buffer.isBuffer(value), 'a value that was written as text has become binary');
  return value as Exclude<Found, Buffer>;
}
