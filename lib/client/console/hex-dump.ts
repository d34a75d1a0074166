const LINE_BYTES = 16;

/** Formats bytes in lines of an offset, 16 bytes in hex, and the same bytes in ASCII. */
export function hexDump(bytes: Uint8Array): string {
  const lines: string[] = [];
  for (let offset = 0; offset < bytes.length; offset += LINE_BYTES) {
    const line = [...bytes.subarray(offset, offset + LINE_BYTES)];
    const digits = line.map((byte) => hex(byte, 2)).join(' ');
    const characters = line.map(printable).join('');
    lines.push(`${hex(offset, 4)}  ${digits.padEnd(3 * LINE_BYTES)} ${characters}`);
  }
  return lines.join('\n');
}

function hex(number: number, length: number): string {
  return number.toString(16).padStart(length, '0');
}

function printable(byte: number): string {
  return byte >= 0x20 && byte < 0x7f ? String.fromCharCode(byte) : '.';
}
