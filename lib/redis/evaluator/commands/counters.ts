import { type Bytes, type Reply, ReplyError } from '../resp/reply.ts';
import { blindIncrement } from './blind-writes.ts';
import { type Arguments, type DataCommands, WRITE, isInt64, parseInteger } from './command.ts';
import type { View } from '../view/view.ts';

/**
 * Redis prints INCRBYFLOAT's result with up to this many decimal places. A double is not precise enough for
 * that, so this module uses fixed-point decimal arithmetic.
 */
const DECIMAL_PLACES = 17;
const DECIMAL = /^([+-]?)(?=\.?\d)(\d{0,2000})(?:\.(\d{0,2000}))?(?:e([+-]?\d{1,3}))?$/i;

export const COUNTER_COMMANDS: DataCommands = {
  incr: {
    arity: 2,
    flags: WRITE,
    run: (view, [key]) => add(view, key, 1n),
    blind: ([key]) => blindIncrement(key, '1'),
  },
  decr: {
    arity: 2,
    flags: WRITE,
    run: (view, [key]) => add(view, key, -1n),
    blind: ([key]) => blindIncrement(key, '-1'),
  },
  incrby: {
    arity: 3,
    flags: WRITE,
    run: (view, [key, amount]) => add(view, key, parseInteger(amount)),
    blind: ([key, amount]) => blindIncrement(key, amount),
  },
  decrby: {
    arity: 3,
    flags: WRITE,
    run: (view, [key, amount]) => add(view, key, -parseInteger(amount)),
    blind: ([key, amount]) => blindIncrement(key, `-${amount}`),
  },
  incrbyfloat: { arity: 3, flags: WRITE, run: addDecimal },
};

function add(view: View, key: Bytes, amount: bigint): Reply {
  if (!isInt64(amount)) throw new ReplyError('ERR decrement would overflow');
  const sum = checkedSum(parseInteger(view.getString(key) ?? '0'), amount);
  view.replaceString(key, String(sum));
  return sum;
}

export function checkedSum(number: bigint, amount: bigint): bigint {
  if (!isInt64(number + amount)) throw new ReplyError('ERR increment or decrement would overflow');
  return number + amount;
}

function addDecimal(view: View, [key, amount]: Arguments): Reply {
  const sum = formatDecimal(parseDecimal(view.getString(key) ?? '0') + parseDecimal(amount));
  view.replaceString(key, sum);
  return sum;
}

/** Parses a decimal number into a fixed-point integer, scaled by 10 to the power of `DECIMAL_PLACES`. */
export function parseDecimal(text: Bytes, message = 'ERR value is not a valid float'): bigint {
  const match = DECIMAL.exec(text);
  if (match === null) throw new ReplyError(message);
  const [, sign, whole, fraction = '', exponent = '0'] = match;
  const digits = BigInt(`${sign}${whole}${fraction}`);
  const shift = BigInt(DECIMAL_PLACES - fraction.length + Number(exponent));
  return shift < 0 ? digits / 10n ** -shift : digits * 10n ** shift;
}

export function formatDecimal(units: bigint): Bytes {
  if (units < 0) return `-${formatDecimal(-units)}`;
  const digits = String(units).padStart(DECIMAL_PLACES + 1, '0');
  const fraction = `.${digits.slice(-DECIMAL_PLACES)}`.replace(/\.?0*$/, '');
  return digits.slice(0, -DECIMAL_PLACES) + fraction;
}
