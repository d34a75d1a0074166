/**
 * Each pass of the radix sort compares this many bytes of each string. Four bytes and the string's 32-bit
 * index fit into one 64-bit integer.
 */
const BYTES_PER_PASS = 4;
/** The depth of the last pass, which orders strings that differ only in trailing zero bytes. */
const BY_LENGTH = -1;

/**
 * Sorts byte strings, and returns their indexes in sorted order. String `i` is `bytes[starts[i], ends[i])`.
 * Equal strings keep their order.
 *
 * This is a radix sort that starts with each string's leading bytes. Each pass uses the native integer sort,
 * which is several times as fast as a sort with a comparison function.
 */
export function sortRanges(bytes: Uint8Array, starts: Uint32Array, ends: Uint32Array): Uint32Array {
  const entries = new BigUint64Array(starts.length);
  // View each 64-bit entry as two 32-bit halves (little-endian). The lower half is the index of a byte range.
  // The upper half holds the four bytes of that range that the current pass sorts by.
  const halves = new Uint32Array(entries.buffer);
  for (let index = 0; index < starts.length; index += 1) halves[2 * index] = index;

  const runs = [{ from: 0, to: starts.length, depth: 0 }];
  for (let run = runs.pop(); run !== undefined; run = runs.pop()) {
    const { from, to, depth } = run;
    let hasMoreBytes = false;
    let isOneDigit = true;
    for (let index = from; index < to; index += 1) {
      const range = halves[2 * index]!;
      const start = starts[range]! + depth;
      halves[2 * index + 1] =
        depth === BY_LENGTH ? ends[range]! - starts[range]! : digitAt(bytes, start, ends[range]!);
      isOneDigit &&= halves[2 * index + 1] === halves[2 * from + 1];
      hasMoreBytes ||= start + BYTES_PER_PASS < ends[range]!;
    }
    if (!isOneDigit) entries.subarray(from, to).sort();
    if (depth === BY_LENGTH) continue;
    const nextDepth = hasMoreBytes ? depth + BYTES_PER_PASS : BY_LENGTH;
    // Find each group of byte strings that are equal in all bytes compared so far. Queue the group for
    // another pass, which sorts it by the next four bytes.
    for (let first = from, next = from + 1; first < to; first = next, next += 1) {
      while (next < to && halves[2 * next + 1] === halves[2 * first + 1]) next += 1;
      if (next - first > 1) runs.push({ from: first, to: next, depth: nextDepth });
    }
  }
  return starts.map((_, index) => halves[2 * index]!);
}

function digitAt(bytes: Uint8Array, start: number, end: number): number {
  let digit = 0;
  for (let at = start; at < start + BYTES_PER_PASS; at += 1) {
    digit = (digit << 8) | (at < end ? bytes[at]! : 0);
  }
  return digit;
}
