/**
 * FNV-1a with 31 bits, so that V8 can hold the result without allocating. A collision only slows a lookup
 * down.
 */
export function hashOfKey(bytes: Uint8Array, start: number, end: number): number {
  let hash = 0x811c9dc5 | 0;
  for (let index = start; index < end; index += 1) hash = Math.imul(hash ^ bytes[index]!, 0x01000193);
  // Hash tables index by the low bits, so mix the high bits into them.
  return (hash ^ (hash >>> 15)) & 0x7fff_ffff;
}

/** Returns whether `bytes` contains the key `source[start, end)` at index `at`. */
export function isSameKey(
  bytes: Uint8Array,
  at: number,
  source: Uint8Array,
  start: number,
  end: number,
): boolean {
  for (let index = start, other = at; index < end; index += 1, other += 1) {
    if (bytes[other] !== source[index]) return false;
  }
  return true;
}
