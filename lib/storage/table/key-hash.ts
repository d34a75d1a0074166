/**
 * Of the bytes of a key: FNV-1a, cut to the 31 bits that V8 passes on without allocating. Keys that collide
 * only make look-ups slower.
 */
export function hashOfKey(bytes: Uint8Array, start: number, end: number): number {
  let hash = 0x811c9dc5 | 0;
  for (let index = start; index < end; index += 1) hash = Math.imul(hash ^ bytes[index]!, 0x01000193);
  // Tables look at the low bits first: let the high ones have a say.
  return (hash ^ (hash >>> 15)) & 0x7fff_ffff;
}

/** Whether `bytes[at…]` is the key that stands at `source[start, end)`. */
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
