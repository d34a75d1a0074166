/** The keys and values of a session store, which the rows with a sustained load write. */

export const SESSION_VALUE = 's'.repeat(300);

/** Returns a key that is as scattered as a UUID. Different indexes below 2^32 give different keys. */
export function sessionKey(index: number): string {
  const first = scramble(index + 1);
  const second = scramble(first);
  return `session/${hex(first)}-${hex(second)}-${hex(scramble(second))}`;
}

/** The finalizer of MurmurHash3, which permutes the 32-bit integers. */
export function scramble(value: number): number {
  let bits = Math.imul(value ^ (value >>> 16), 0x85ebca6b);
  bits = Math.imul(bits ^ (bits >>> 13), 0xc2b2ae35);
  return (bits ^ (bits >>> 16)) >>> 0;
}

const HEX_BYTES = Array.from({ length: 256 }, (_, byte) => byte.toString(16).padStart(2, '0'));

/** A table is several times faster than `toString(16)`, and the generator must outrun the server. */
export function hex(bits: number): string {
  return `${HEX_BYTES[bits >>> 24]}${HEX_BYTES[(bits >>> 16) & 255]}${HEX_BYTES[(bits >>> 8) & 255]}${HEX_BYTES[bits & 255]}`;
}
