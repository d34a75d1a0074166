/** The log fields of a bulk change: a flush, a range delete, an import or an undo. */
import { commandLine } from './command-line.ts';
import { loggedRange, shortFoldersOf } from './logged-key.ts';
import type { LogFields } from './logger.ts';

export interface BulkChange {
  readonly range: { readonly prefix?: string; readonly from?: string; readonly before?: string };
  readonly positionBefore: string;
  /** The number of changed keys, and the position after them. Both are missing at the start. */
  readonly keys?: number;
  readonly position?: string;
}

export function bulkChangeFields(change: BulkChange): LogFields {
  const { range, positionBefore, keys, position } = change;
  const flags = { ...selectionOf(change), to: positionBefore, until: position };
  const words = ['shiplog', 'undo', ...(Object.values(range).some(Boolean) ? [] : ['--all'])];
  const undo = keys === 0 ? undefined : commandLine(words, flags);
  return { ...loggedRange(range), keys, positionBefore, position, undo };
}

/** Returns the part of a prefix that the log may show. One that several keys share is no key itself. */
export function shownPartOf(prefix: string, keys: number): string {
  const hasShortParts = shortFoldersOf(`${prefix}/`) === `${prefix}/`;
  return keys > 1 && hasShortParts ? prefix : shortFoldersOf(prefix);
}

/** What may be a secret key gets a placeholder. A wider selection would revert other clients' writes. */
function selectionOf({ range, keys = 0 }: BulkChange): Record<string, string | undefined> {
  const { prefix = '', from, before } = range;
  if (before === `${from}\0`) return { key: 'KEY' };
  const logged = loggedRange(range);
  return {
    prefix: (shownPartOf(prefix, keys) === prefix ? prefix : 'PREFIX') || undefined,
    'from-key': (logged['from'] === from ? from : 'FROM') || undefined,
    'before-key': logged['before'] === before ? before : 'BEFORE',
  };
}
