import { OK, type Reply } from '../resp/reply.ts';
import type { Argv } from '../resp/argv.ts';
import type { View } from '../view/view.ts';
import { ALL_KEYS, type Arguments, type DataCommands, READ, WRITE } from './command.ts';
import { HyperLogLogDraft } from './hyperloglog-draft.ts';
import { REGISTER_COUNT } from './hyperloglog-format.ts';
import { estimateCount, raiseRegisters } from './hyperloglog-registers.ts';

export const HYPERLOGLOG_COMMANDS: DataCommands = {
  pfadd: { arity: -2, flags: WRITE, run: add },
  pfcount: { arity: -2, flags: READ, keys: ALL_KEYS, run: count },
  pfmerge: { arity: -2, flags: WRITE, keys: ALL_KEYS, run: merge },
};

function add(view: View, [key, ...elements]: Arguments): Reply {
  const draft = view.draft(key, HyperLogLogDraft);
  const hasChanged = draft.add(elements, !view.has(key));
  if (hasChanged) view.saveDraft(key, draft);
  return Number(hasChanged);
}

/**
 * PFCOUNT. Unlike Redis, it does not cache the result in the value, which would turn a read into a replicated
 * write.
 */
function count(view: View, keys: Argv): Reply {
  if (keys.length === 1) return view.draft(keys[0]!, HyperLogLogDraft).count();
  return estimateCount(unionOf(view, keys).registers);
}

/** PFMERGE. The first key is the destination, and also one of the sources. */
function merge(view: View, keys: Arguments): Reply {
  const { registers, hasDenseSource } = unionOf(view, keys);
  const destination = view.draft(keys[0], HyperLogLogDraft);
  destination.merge(registers, hasDenseSource);
  view.saveDraft(keys[0], destination);
  return OK;
}

/**
 * Merges the HyperLogLogs in `keys`. They are decoded in order, so the first invalid key determines the
 * error.
 */
function unionOf(
  view: View,
  keys: Argv,
): { readonly registers: Uint8Array; readonly hasDenseSource: boolean } {
  const registers = new Uint8Array(REGISTER_COUNT);
  let hasDenseSource = false;
  for (const key of new Set(keys)) {
    const source = view.draft(key, HyperLogLogDraft);
    raiseRegisters(registers, source.registers);
    hasDenseSource ||= source.isDense;
  }
  return { registers, hasDenseSource };
}
