/**
 * Writes a double as Valkey does: with the fewest digits, and with an exponent by the rules of its library
 * fpconv.
 */
export function formatDouble(number: number): string {
  if (Number.isNaN(number)) return 'nan';
  if (number < 0 || Object.is(number, -0)) return `-${formatDouble(-number)}`;
  if (number === Infinity) return 'inf';
  if (Number.isInteger(number) && number <= 2 ** 62) return String(BigInt(number));

  const scientific = number.toExponential();
  const [digits = '', exponentText] = scientific.replace('.', '').split('e');
  const exponent = Number(exponentText);
  const decimalCount = digits.length - 1 - exponent;
  if (decimalCount <= 0) return exponent < digits.length + 7 ? digits.padEnd(exponent + 1, '0') : scientific;
  return decimalCount < 7 || Math.abs(exponent) < 4 ? String(number) : scientific;
}
