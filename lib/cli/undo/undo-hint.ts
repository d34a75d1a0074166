import { type SuggestedUndo, undoCommand } from '../../base/undo-command.ts';
import type { AckLevel } from '../../protocol/ack-level.ts';
import { type ClientFiles, flagsOf } from '../../env/observe/command-line.ts';

/** The flags of the current command that the undo has to repeat. */
export interface RepeatedFlags extends ClientFiles {
  readonly url?: string | undefined;
  readonly ack?: AckLevel | undefined;
}

/** Returns the undo that a command suggests. It reaches the same cluster with the same credentials. */
export function undoHint(undo: SuggestedUndo, repeated: RepeatedFlags): string {
  const { ack, url } = repeated;
  return undoCommand(undo, { flags: { ack, url, ...flagsOf(repeated) } });
}
