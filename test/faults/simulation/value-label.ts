/** The judges know each value by a string, its label. A text is its own label. */
import { type Value, isBinary } from '../../../lib/protocol/value.ts';

const BINARY_PREFIX = 'binary:';

export function labelOf(value: Value): string {
  return isBinary(value) ? BINARY_PREFIX + value.toString('latin1') : value;
}

export function valueOfLabel(label: string): Value {
  return label.startsWith(BINARY_PREFIX) ? Buffer.from(label.slice(BINARY_PREFIX.length), 'latin1') : label;
}
