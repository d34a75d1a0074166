/**
 * Formats and parses 64-bit integers for Lua's `string.format` and `tonumber`. They pass as strings, because
 * a Lua number is a double.
 */
import type { Bytes } from '../resp/reply.ts';
import { beforeNul } from './values.ts';

const UINT64_MAX = 2n ** 64n - 1n;
const RADIXES: Readonly<Record<string, number>> = { o: 8, x: 16, X: 16 };

/**
 * Formats one integer as C's printf does. The arguments are the integer in decimal, and the format's flags,
 * width, precision and conversion. For 255 and `%#8.3x`, they are '255', '#', '8', '.3' and 'x'.
 */
export function formatInteger(...args: string[]): string {
  const [decimal = '', flags = '', width = '', precision = '', conversion = ''] = args;
  const isSigned = conversion === 'd' || conversion === 'i';
  const value = isSigned ? BigInt(decimal) : BigInt.asUintN(64, BigInt(decimal));
  const significant = value === 0n ? '' : value.toString(RADIXES[conversion]).replace('-', '');
  let digits = significant.padStart(precision === '' ? 1 : Number(precision.slice(1)), '0');

  let prefix = '';
  if (value < 0n) prefix = '-';
  else if (isSigned) prefix = ['+', ' '].find((sign) => flags.includes(sign)) ?? '';
  else if (flags.includes('#') && conversion === 'o' && !digits.startsWith('0')) prefix = '0';
  else if (flags.includes('#') && RADIXES[conversion] === 16 && value !== 0n) prefix = '0x';

  const isLeftAligned = flags.includes('-');
  if (flags.includes('0') && !isLeftAligned && precision === '') {
    digits = digits.padStart(Number(width) - prefix.length, '0');
  }
  const text = conversion === 'X' ? (prefix + digits).toUpperCase() : prefix + digits;
  return isLeftAligned ? text.padEnd(Number(width)) : text.padStart(Number(width));
}

/**
 * Parses an unsigned 64-bit integer for Lua's `tonumber(text, base)`, and returns it in decimal. As in C's
 * strtoul, a negative number wraps around, and an overflow gives the maximum. The caller must have checked
 * that `text` is a valid number.
 */
export function parseUnsigned(text: Bytes, base: string): string {
  const signed = beforeNul(text).trim();
  let value = 0n;
  for (const digit of signed.replace(base === '16' ? /^[-+]?(0x)?/i : /^[-+]/, '')) {
    value = value * BigInt(base) + BigInt(Number.parseInt(digit, 36));
    if (value > UINT64_MAX) return String(UINT64_MAX);
  }
  return String(BigInt.asUintN(64, signed.startsWith('-') ? -value : value));
}
