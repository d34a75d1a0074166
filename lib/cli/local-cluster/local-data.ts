import { homedir } from 'node:os';
import { isAbsolute, join } from 'node:path';

/** Returns Shiplog's directory in the user's `$XDG_DATA_HOME`, which defaults to `~/.local/share`. */
export function userDataDirectory(variables: Readonly<Record<string, string | undefined>>): string {
  const configured = variables['XDG_DATA_HOME'] ?? '';
  // The XDG Base Directory Specification says to ignore a relative path.
  return join(isAbsolute(configured) ? configured : join(homedir(), '.local/share'), 'shiplog');
}
