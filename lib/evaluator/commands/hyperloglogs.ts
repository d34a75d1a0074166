import { type Bytes, OK, type Reply } from '../resp/reply.ts';
import type { Words } from '../resp/words.ts';
import type { View } from '../view/view.ts';
import { ALL_KEYS, type Arguments, type DataCommands, READ, WRITE } from './command.ts';
import {
  EMPTY_HYPERLOGLOG,
  cachedCountOf,
  checkHeader,
  decodeRegisters,
  isDense,
  withRegisters,
} from './hyperloglog-format.ts';
import { addElement, estimateCount } from './hyperloglog-registers.ts';

export const HYPERLOGLOG_COMMANDS: DataCommands = {
  pfadd: { arity: -2, flags: WRITE, run: add },
  pfcount: { arity: -2, flags: READ, keys: ALL_KEYS, run: count },
  pfmerge: { arity: -2, flags: WRITE, keys: ALL_KEYS, run: merge },
};

function add(view: View, [key, ...elements]: Arguments): Reply {
  const before = valueOf(view, key);
  const registers = decodeRegisters([before]);
  let hasChanged = !view.has(key);
  for (const element of elements) hasChanged = addElement(registers, element) || hasChanged;
  if (hasChanged) view.replaceString(key, withRegisters(before, registers, isDense(before)));
  return Number(hasChanged);
}

/** Redis stores the count in the value. Here that would turn a read into a replicated write. */
function count(view: View, keys: Words): Reply {
  const cachedCount = keys.length === 1 ? cachedCountOf(valueOf(view, keys[0]!)) : undefined;
  return cachedCount ?? estimateCount(decodeRegisters(valuesOf(view, keys)));
}

/** The first key is the destination, and also one of the sources. */
function merge(view: View, keys: Arguments): Reply {
  const registers = decodeRegisters(valuesOf(view, keys));
  const hasDenseSource = valuesOf(view, keys).some(isDense);
  view.replaceString(keys[0], withRegisters(valueOf(view, keys[0]), registers, hasDenseSource));
  return OK;
}

/** Reads each key only when its turn comes, so that the first bad one decides the error. */
function* valuesOf(view: View, keys: Words): Generator<Bytes, void> {
  for (const key of new Set(keys)) yield valueOf(view, key);
}

function valueOf(view: View, key: Bytes): Bytes {
  const value = view.getString(key) ?? EMPTY_HYPERLOGLOG;
  checkHeader(value);
  return value;
}
