import { homedir } from 'node:os';
import { isAbsolute, join } from 'node:path';

/**
 * The directory of this user's programs for data that has to stay, `$XDG_DATA_HOME` or its default, and
 * Shiplog's place in it.
 */
export function userDataDirectory(variables: Readonly<Record<string, string | undefined>>): string {
  const configured = variables['XDG_DATA_HOME'] ?? '';
  // The XDG Base Directory Specification has relative paths ignored.
  return join(isAbsolute(configured) ? configured : join(homedir(), '.local/share'), 'shiplog');
}
