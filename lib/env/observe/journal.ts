/** systemd's journal takes a line's priority from a prefix such as `<4>`, and removes it. See sd-daemon(3). */
import { fstatSync } from 'node:fs';
import type { Writable } from 'node:stream';
import type { Variables } from '../variables.ts';

export const PRIORITY_PREFIXES = { debug: '<7>', info: '<6>', warn: '<4>', error: '<3>' } as const;

/**
 * Returns true if the stream has the device and inode that JOURNAL_STREAM names. The variable alone proves
 * nothing, because a process whose output is redirected inherits it too.
 */
export function isJournal(stream: Writable & { readonly fd?: number }, variables: Variables): boolean {
  const journal = variables['JOURNAL_STREAM'];
  if (journal === undefined || stream.fd === undefined) return false;
  const { dev, ino } = fstatSync(stream.fd, { bigint: true });
  return journal === `${dev}:${ino}`;
}
