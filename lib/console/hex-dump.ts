/** Formats bytes in lines of an offset, `lineBytes` bytes in hex, and the same bytes in ASCII. */
export function hexDump(bytes: Uint8Array, lineBytes: number, firstOffset = 0): string {
  const lines: string[] = [];
  for (let offset = 0; offset < bytes.length; offset += lineBytes) {
    const line = [...bytes.subarray(offset, offset + lineBytes)];
    const digits = line.map((byte) => hex(byte, 2)).join(' ');
    const characters = line.map(printable).join('');
    lines.push(`${hex(firstOffset + offset, 4)}  ${digits.padEnd(3 * lineBytes)} ${characters}`);
  }
  return lines.join('\n');
}

function hex(number: number, length: number): string {
  return number.toString(16).padStart(length, '0');
}

function printable(byte: number): string {
  return byte >= 0x20 && byte < 0x7f ? String.fromCharCode(byte) : '.';
}
