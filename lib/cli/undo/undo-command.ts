/** Builds the `shiplog undo` commands that are suggested to the user. */
import type { UndoKeys } from '../../client/admin/past-calls.ts';
import { printable } from '../../env/observe/printable.ts';
import type { AckLevel } from '../../protocol/ack-level.ts';
import { type ClientFiles, commandLine, flagsOf } from '../../env/observe/command-line.ts';

export interface SuggestedUndo {
  readonly keys: UndoKeys;
  readonly to: string;
  readonly until: string | undefined;
}

/** The flags of the current command that the undo has to repeat. */
export interface RepeatedFlags extends ClientFiles {
  readonly url?: string | undefined;
  readonly ack?: AckLevel | undefined;
}

export function undoCommand({ keys, to, until }: SuggestedUndo, flags: RepeatedFlags): string {
  const words = ['shiplog', 'undo', ...('all' in keys ? ['--all'] : [])];
  const { ack, url } = flags;
  return printable(commandLine(words, { ...keyFlags(keys), to, until, ack, url, ...flagsOf(flags) }));
}

function keyFlags(keys: UndoKeys): Readonly<Record<string, string | undefined>> {
  if ('all' in keys) return {};
  if ('key' in keys) return keys;
  // An empty prefix or lower bound limits nothing, and `shiplog undo` refuses it.
  return { prefix: keys.prefix || undefined, 'from-key': keys.from || undefined, 'before-key': keys.before };
}
