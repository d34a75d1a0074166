/**
 * Builds each `shiplog undo` command that the log, a command or the console suggests.
 *
 * A user pastes such a command without reading it, so it must select no more than the change did. What can't be
 * stated exactly becomes a placeholder in capitals, and is never shortened or left out.
 */
import { type Flags, shellFlags } from './shell-words.ts';

export interface SuggestedUndo {
  /** Either one key, or a range. A range without limits has all keys. Undefined stands for an unknown prefix. */
  readonly keys: UndoSelection | undefined;
  readonly to: string;
  /** The end of the change, or undefined if it is unknown. With `now`, the undo covers all later writes. */
  readonly until: string | undefined;
}

export interface UndoSelection {
  readonly all?: 'yes';
  readonly key?: string | undefined;
  readonly prefix?: string | undefined;
  readonly from?: string | undefined;
  readonly before?: string | undefined;
}

type SelectionPart = Exclude<keyof UndoSelection, 'all'>;

export interface UndoCommandOptions {
  /** Further flags, such as `url`. */
  readonly flags?: Flags;
  /** Returns false for a part of the selection that has to stay secret. */
  readonly mayShow?: (part: SelectionPart) => boolean;
}

export function undoCommand(
  { keys = { prefix: 'PREFIX' }, to, until = 'END' }: SuggestedUndo,
  { flags, mayShow = () => true }: UndoCommandOptions = {},
): string {
  const textOf = (part: SelectionPart): string | undefined => {
    const text = keys[part];
    // An empty prefix or lower bound limits nothing, and `shiplog undo` refuses it.
    if (text === undefined || (text === '' && part !== 'before')) return undefined;
    // A shell ends an argument at a NUL, which would leave a shorter prefix.
    return mayShow(part) && !text.includes('\0') ? text : part.toUpperCase();
  };
  const selection = shellFlags({
    key: textOf('key'),
    prefix: textOf('prefix'),
    'from-key': textOf('from'),
    'before-key': textOf('before'),
  });
  const others = shellFlags({ to, until: until === 'now' ? undefined : until, ...flags });
  return ['shiplog undo', ...(selection.length > 0 ? selection : ['--all']), ...others].join(' ');
}
