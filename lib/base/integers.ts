const HIGH = 0x1_0000_0000;

/** Writes a number below 2^53 as a little-endian u64. */
export function writeU64(target: Buffer, value: number, offset: number): void {
  target.writeUInt32LE(value % HIGH, offset);
  target.writeUInt32LE(Math.floor(value / HIGH), offset + 4);
}

/** Reads a little-endian u64. Returns NaN if the value is 2^53 or more. Shiplog never writes such a value. */
export function readU64(source: Buffer, offset: number): number {
  const high = source.readUInt32LE(offset + 4);
  if (high > 0x1f_ffff) return Number.NaN;
  return high * HIGH + source.readUInt32LE(offset);
}

/** Formats a u32 as 8 hex digits. This is the format of checksums in messages and in the HTTP API. */
export function hex32(value: number): string {
  return value.toString(16).padStart(8, '0');
}

export function isZero(source: Buffer, start: number, end: number): boolean {
  for (let index = start; index < end; index += 1) if (source[index] !== 0) return false;
  return true;
}
