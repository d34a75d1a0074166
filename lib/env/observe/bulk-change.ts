/** The log fields of a bulk change: a flush, a range delete, an import or an undo. */
import { undoCommand } from '../../base/undo-command.ts';
import { loggedRange, shortFoldersOf } from './logged-key.ts';
import type { LogFields } from './logger.ts';

export interface BulkChange {
  readonly range: { readonly prefix?: string; readonly from?: string; readonly before?: string };
  readonly positionBefore: string;
  /** The number of changed keys, and the position after them. Both are missing at the start. */
  readonly keys?: number;
  readonly position?: string;
  /** True if the range is wider than an import, and has another client's write. */
  readonly hasOtherWriter?: boolean;
}

export function bulkChangeFields(change: BulkChange): LogFields {
  const { range, positionBefore, keys, position } = change;
  const undo = keys === 0 ? undefined : loggedUndo(change);
  return { ...loggedRange(range), keys, positionBefore, position, undo };
}

function loggedUndo({ range, keys = 0, hasOtherWriter, positionBefore, position }: BulkChange): string {
  const { prefix = '', from, before } = range;
  const selection = before === `${from}\0` ? { key: from } : range;
  const logged = loggedRange(range);
  const command = undoCommand(
    { keys: hasOtherWriter === true ? undefined : selection, to: positionBefore, until: position },
    {
      mayShow: (part) =>
        part === 'prefix' ? mayShowPrefix(prefix, keys) : part !== 'key' && logged[part] === range[part],
    },
  );
  // The log doubles each backslash. Pasted like that, `'\''` would end the quotes, and the shell would run the key.
  return command.replaceAll(String.raw`'\''`, String.raw`'$$'\x27''`);
}

/** A prefix that several keys share is no key itself, so its last part need not be a folder. */
function mayShowPrefix(prefix: string, keys: number): boolean {
  const folders = keys > 1 ? `${prefix}/` : prefix;
  return shortFoldersOf(folders) === folders;
}
