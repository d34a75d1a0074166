/** Values that are not UTF-8, and that a detour through a string would damage. */
import { isUtf8 } from 'node:buffer';
import * as fc from 'fast-check';

export const BINARY = Buffer.from([0xff, 0x00, 0x80]);
export const EVERY_BYTE = Buffer.from(Array.from({ length: 256 }, (_, byte) => byte));

export const binaryValue: fc.Arbitrary<Buffer> = fc
  .uint8Array({ minLength: 1, maxLength: 300 })
  .map((bytes) => Buffer.from(bytes))
  .filter((bytes) => !isUtf8(bytes));
